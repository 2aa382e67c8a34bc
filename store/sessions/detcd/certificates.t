Handshakes of OpenSSL with a member that requires certificates (contracts K30, K33, K34).

  $ authority ca && authority other
  $ for name in server good revoked; do certificate ca $name; done
  $ certificate ca expired IP:127.0.0.1 -startdate 20200101000000Z -enddate 20200102000000Z
  $ certificate ca misnamed DNS:other.test
  $ certificate other foreign
  $ as_authority ca -gencrl -out ca.crl
  $ start etcd etcd --listen-client-urls https://0.0.0.0:2379 --advertise-client-urls https://127.0.0.1:2379 \
  >   --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth \
  >   --client-crl-file ca.crl --client-cert-allowed-hostname 127.0.0.1
  $ ready etcd
  $ put() {
  >   curl -so /dev/null -w '%{http_code}\n' --cacert ca.crt --cert $1.crt --key $1.key \
  >     https://127.0.0.1:2379/v3/kv/put -d '{"key":"YQ=="}'
  > }
  $ put revoked
  200
  $ as_authority ca -revoke revoked.crt && as_authority ca -gencrl -out ca.crl
  $ for name in good expired revoked foreign misnamed; do echo $name $(put $name); done
  good 200
  expired 000
  revoked 000
  foreign 000
  misnamed 000

The tool tells why the server refuses it.

  $ etcdctl --endpoints https://127.0.0.1:2379 --cacert ca.crt --cert revoked.crt --key revoked.key get none 2>&1 | tail -2
  Cause: *the server refused the connection with the TLS alert CertificateRevoked; check --cert and --key* (glob)
  Error: context deadline exceeded
  [1]

The tool refuses a server whose certificate is for another address.

  $ etcdctl --endpoints https://127.0.0.1:2379 --cacert ca.crt --cert good.crt --key good.key get none
  $ etcdctl --endpoints https://127.0.0.9:2379 --cacert ca.crt --cert good.crt --key good.key get none 2>&1 |
  >   grep -m1 -o 'not valid for name'
  not valid for name
  [1]

The tool warns of a short RSA key.

  $ (new_key=(-newkey rsa:1024 -nodes) && certificate ca short)
  $ etcdctl --endpoints https://127.0.0.1:2379 --cacert ca.crt --cert short.crt --key short.key get none
  Warning: short.key: the RSA key has only 1024 bits, *RUSTSEC-2023-0071* (glob)

No request fails while the server's certificate and key are replaced, even while the certificate file is empty or does
not match the key.
Each request has its own handshake.

  $ load() { while true; do put good; sleep 0.05; done; }
  $ requests_pass() { eventually has_lines $(($(wc -l <load.log) + 5)) load.log; }
  $ served() {
  >   openssl s_client -connect 127.0.0.1:2379 -cert good.crt -key good.key </dev/null 2>&1 | sed -n 's/^subject=.*= *//p'
  > }
  $ start load load && certificate ca renewed
  $ truncate -s0 server.crt && requests_pass && served
  server
  $ cp renewed.crt server.crt && requests_pass && served
  server
  $ cp renewed.key server.key && requests_pass && served
  renewed
  $ stop load && uniq load.log
  200

The peer port has its own revocation list (contract F77).

  $ stop etcd
  $ start etcd etcd --listen-peer-urls https://127.0.0.1:2380 --peer-cert-file server.crt --peer-key-file server.key \
  >   --peer-trusted-ca-file ca.crt --peer-client-cert-auth --peer-crl-file ca.crl
  $ ready etcd
  $ as_peer() { curl -so /dev/null --cacert ca.crt --cert $1.crt --key $1.key https://127.0.0.1:2380/version; }
  $ as_peer good && ! as_peer revoked
