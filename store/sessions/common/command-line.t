Details of the command line that scripts rely on.

  $ start etcd etcd && ready etcd

The last value of a flag counts, flags may precede their command, and values may begin with a dash (contract C1).
A user is ignored while authentication is off.

  $ etcdctl put a 1 -w json -w simple
  OK
  $ etcdctl --consistency s get a --limit -1 --user nobody --password -x 2>/dev/null
  a
  1

Without events, `watch` and `elect -l` print nothing. After Ctrl-C, `watch` exits with 130 and `elect -l` with 0
(contracts C18, C39).

  $ calls() { curl -s localhost:2379/metrics | awk '/^grpc_server_started.*"(Watch|Observe)"/ { n += $2 } END { print n + 0 }'; }
  $ interrupted() {
  >   local before=$(calls)
  >   start waiting env --default-signal=INT "$@" && eventually prints $((before + 1)) calls
  >   kill -INT ${pids[waiting]} && wait ${pids[waiting]}
  >   echo "exit $?" && cat waiting.log
  > }
  $ interrupted etcdctl watch /w
  exit 130
  $ interrupted etcdctl elect -l e
  exit 0

The client limits the size of messages. A request over the limit changes nothing (contract C1).

  $ etcdctl put a 1 --max-request-bytes 6
  OK
  $ etcdctl put a 2 --max-request-bytes 5 2>&1 | tail -1
  Error: rpc error: code = ResourceExhausted desc = trying to send message larger than max (6 vs. 5)
  [1]
  $ etcdctl get a --max-recv-bytes 43 2>&1 | tail -1
  Error: rpc error: code = ResourceExhausted desc = grpc: received message larger than max (44 vs. 43)
  [1]
  $ etcdctl get a --max-recv-bytes 44 --print-value-only
  1
  $ etcdctl watch a --rev 1 --max-recv-bytes 40 2>errors
  [5]
  $ grep -o 'received message larger than max' errors
  received message larger than max
  $ etcdctl watch a --max-request-bytes 1 2>errors
  [5]
  $ grep -o 'send message larger than max' errors
  send message larger than max

Unknown variables cause a warning (contract C2). Help goes to stdout and shows the name by which the tool was called
(contract C5).

  $ ETCDCTL_API=3 etcdctl get none 2>&1 >/dev/null
  *unrecognized environment variable*ETCDCTL_API* (glob)
  $ for tool in etcdctl etcdutl; do $tool help snapshot | grep -o "^  $tool snapshot" | uniq; done
    etcdctl snapshot
    etcdutl snapshot

`txn` accepts Go's string escapes, and sends nothing if its input ends early (contract C16).

  $ printf '%s\n' '' 'put a "\x23"' '' '' | etcdctl txn --interactive=false
  SUCCESS
  
  OK
  $ printf '\nput a truncated\n\n' | etcdctl txn
  Error: EOF
  [3]
  $ printf '\n  put a truncated\n\n  ' | etcdctl txn
  Error: EOF
  [3]
  $ etcdctl txn </dev/null
  Error: EOF
  [3]
  $ printf 'value("a") = "#"\n\n\n\n' | etcdctl txn -i
  compares:
  success requests (get, put, del):
  failure requests (get, put, del):
  SUCCESS

Keys and values may have any bytes (contracts C14, C16, C38, C39, C44).

  $ etcdctl put $'\xff' $'\xfe' && printf '\nget \xff\n\n\n' | etcdctl txn --hex
  OK
  SUCCESS
  
  \xff
  \xfe
  $ etcdctl lock $'\xfd' printenv ETCD_LOCK_KEY | od -An -tx1 -N2
   fd 2f
  $ start listener etcdctl elect -l $'\xfc' --hex && start candidate etcdctl elect $'\xfc' $'\xfb'
  $ eventually has_lines 2 listener.log && stop listener candidate && head -2 listener.log | cut -c-8
  \xfc\x2f
  \xfb
  $ etcdctl role add r >/dev/null && etcdctl role grant-permission r read $'\xff'
  Role r updated
  $ etcdctl role get r -w json | jq -r '.perm[].key'
  /w==

Negative lease ids have a sign (contracts C20, C22).

  $ curl -so /dev/null localhost:2379/v3/lease/grant -d '{"ID": -255, "TTL": 3600}'
  $ etcdctl lease revoke -- "$(etcdctl lease list | grep ff$ | grep -e -)"
  lease -0000000000000ff revoked

A watch takes its range from variables or from stdin. A restart neither loses nor repeats events (contracts C2, C18).

  $ start variables env ETCDCTL_WATCH_KEY=w ETCDCTL_WATCH_RANGE_END=x etcdctl watch --rev 1
  $ mkfifo typed && exec 3<>typed && start prompt sh -c 'exec etcdctl watch -i <typed'
  $ printf 'watch w w\xff --rev 1\n' >&3
  $ watched() { etcdctl put $1 v >/dev/null && for log in {variables,prompt}.log; do eventually grep -qx $1 $log; done; }
  $ watched w1 && echo progress >&3 && eventually grep -q '^progress notify: ' prompt.log
  $ crash etcd && start etcd etcd --{listen,advertise}-client-urls=http://127.0.0.2:2379 && ready etcd
  $ etcdctl --endpoints=127.0.0.2:2379 put w2 v
  OK
  $ crash etcd && start etcd etcd && ready etcd && watched w3
  $ grep -hx 'w[0-9]' variables.log prompt.log | xargs
  w1 w2 w3 w1 w2 w3
