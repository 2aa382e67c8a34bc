Each invalid setting causes a one-line error with etcd's exit status, and leaves the member's data unchanged.

  $ start etcd etcd && ready etcd && etcdctl put key value && stop etcd
  OK
  $ data() { find default.etcd -type f ! -name lock -exec cksum {} + | sort; }
  $ data >before
  $ refuse() { timeout 60 etcd "$@" 2>&1 | jq -rR '(fromjson? | select(.level != "info").msg) // select(startswith("{") | not)'; }

Flags and variables.

  $ refuse --data-dri=x
  detcd: unknown flag --data-dri; did you mean --data-dir?
  [2]
  $ refuse --proxy=on
  detcd: unknown flag --proxy; --help lists all flags
  [2]
  $ refuse --snapshot-count=many
  detcd: --snapshot-count: "many" is not a whole number from 0 to 18446744073709551615
  [2]
  $ refuse --name
  detcd: --name needs a value
  [2]
  $ refuse --heartbeat-interval=500
  detcd: --election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[500ms]
  [1]
  $ ETCD_SNAPSHOT_COUNT=many refuse
  detcd: ETCD_SNAPSHOT_COUNT: "many" is not a whole number from 0 to 18446744073709551615
  [1]
  $ ETCD_NAME=a refuse --name=b
  detcd: --name and the variable ETCD_NAME are both set; remove one of them
  [1]

URLs.

  $ refuse --listen-peer-urls=127.0.0.1:2380
  detcd: --listen-peer-urls: URL scheme must be http, https, unix, or unixs: 127.0.0.1:2380
  [2]
  $ refuse --listen-peer-urls=http://127.0.0.1
  detcd: --listen-peer-urls: URL address does not have the form "host:port": http://127.0.0.1
  [2]
  $ refuse --listen-peer-urls=http://127.0.0.1:2380/path
  detcd: --listen-peer-urls: URL must not contain a path: http://127.0.0.1:2380/path
  [2]
  $ refuse --listen-peer-urls=https://127.0.0.1:2380
  detcd: cannot listen on TLS for https://127.0.0.1:2380: KeyFile and CertFile are not presented (--peer-cert-file, --peer-key-file)
  [1]

Configuration files.

  $ refuse --config-file=missing.yaml
  detcd: cannot read the configuration file missing.yaml: No such file or directory (os error 2); check --config-file
  [1]
  $ printf 'client-transport-security:\n\tauto-tls: true\n' >tab.yaml && refuse --config-file=tab.yaml
  detcd: tab.yaml: line 2: found character that cannot start any token; indent with spaces, not tabs
  [1]
  $ echo ETCD_NAME=a >etcd.conf && refuse --config-file=etcd.conf
  detcd: etcd.conf: line 1: expected `key: value`
  [1]
  $ echo 'snapshot-count: many' >word.yaml && refuse --config-file=word.yaml
  detcd: word.yaml:1: snapshot-count: "many" is not a whole number from 0 to 18446744073709551615
  [1]

Certificates.

  $ authority ca && certificate ca server
  $ tls() { refuse --{listen,advertise}-client-urls=https://127.0.0.1:2379 "$@"; }
  $ tls --cert-file=missing.crt --key-file=server.key
  missing.crt: the file does not exist; check the path
  [1]
  $ tls --cert-file=server.key --key-file=server.crt
  server.crt: the file contains PEM blocks, but not a private key; check whether two files are swapped
  [1]
  $ tls --cert-file=server.crt --key-file=ca.key
  ca.key: the key does not match the certificate in server.crt; use the key that it was issued for
  [1]
  $ openssl pkey -in server.key -aes128 -passout pass:secret -out encrypted.key
  $ tls --cert-file=server.crt --key-file=encrypted.key
  encrypted.key: the key is encrypted; save it without a passphrase: `openssl pkey -in FILE -out NEW`
  [1]
  $ tls --cert-file=server.crt --key-file=server.key --trusted-ca-file=server.csr
  server.csr: the file contains PEM blocks, but not a certificate; check whether two files are swapped
  [1]

  $ data | diff before -

Configuration files may contain a byte order mark, CRLF, uppercase keys, and names that look like YAML booleans.

  $ name_from() {
  >   printf "$1" >saved.yaml && start etcd etcd --config-file saved.yaml && ready etcd
  >   etcdctl member list | cut -d' ' -f3 && stop etcd
  > }
  $ name_from '\xef\xbb\xbfname: windows\r\n'
  windows,
  $ name_from 'NAME:\t"quoted"  \n'
  quoted,
  $ name_from 'name: y'
  y,
  $ name_from 'name: on\n'
  on,

The tool names the address that refuses its connection (contract S81).

  $ impatient --endpoints=localhost:22379 get key 2>&1 | grep -i refused | grep -o localhost:22379 | uniq
  localhost:22379
  [1]
