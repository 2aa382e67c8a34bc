The versions (contracts S20, S59, S60, S61, S65, S107).

  $ etcd --version | head -4
  etcd Version: 3.7.* (glob)
  Git SHA: * (glob)
  (Go|Rust) Version: .+ (re)
  (Go )?OS/Arch: linux/.+ (re)
  $ etcdctl version
  etcdctl version: 3.7.* (glob)
  API version: 3.7
  $ ETCDCTL_API=2 etcdctl version | tail -1
  API version: 3.7

A member without flags (contracts S15, S16, S35, S47 to S58).

  $ start etcd etcd
  $ ready etcd
  $ listeners | grep -v '::1'
  127.0.0.1:2379 etcd
  127.0.0.1:2380 etcd
  $ stat -c '%A %n' default.etcd
  drwx------ default.etcd
  $ logged() { jq -c "select(.msg == \"starting an etcd server\") | $1" etcd.log; }
  $ logged '{"etcd-version", "git-sha", os: (.os // ."go-os"), "max-cpu-available"}'
  {"etcd-version":"3\.7\.\d+","git-sha":".+","os":"linux","max-cpu-available":\d+} (re)
  $ logged '{"heartbeat-interval", "election-timeout", "snapshot-count", "quota-backend-bytes"}'
  {"heartbeat-interval":"100ms","election-timeout":"1s","snapshot-count":10000,"quota-backend-bytes":2147483648}
  $ etcdctl member list
  8e9e05c52164694d, started, default, http://localhost:2380, http://localhost:2379, false
  $ etcdctl --endpoints=http://127.0.0.1:2379 endpoint health
  http://127.0.0.1:2379 is healthy: successfully committed proposal: took = * (glob)
  $ curl -si localhost:2379/readyz | tr -d '\r' | tr A-Z a-z | grep -E '^(x-)?content-type' | sort
  content-type: text/plain; charset=utf-8
  x-content-type-options: nosniff

Keys (contracts S23 to S29, S68 to S70).

  $ ETCDCTL_API=3 etcdctl get /var/ --keys-only 2>/dev/null
  $ ETCDCTL_API=3 etcdctl put /testkey 'hello world' 2>/dev/null
  OK
  $ etcdctl get /testkey
  /testkey
  hello world
  $ etcdctl put /testkey 'i am Azheng'
  OK
  $ etcdctl get /testkey -w json
  {"header":{"cluster_id":14841639068965178418,"member_id":10276657743932975437,"revision":3,"raft_term":?},"kvs":[{"key":"L3Rlc3RrZXk=","create_revision":2,"mod_revision":3,"version":2,"value":"aSBhbSBBemhlbmc="}],"count":1} (glob)
  $ etcdctl del /testkey
  1
  $ etcdctl get /testkey
  $ etcdctl del /testkey
  0

History (contracts S145, S147, S148).

  $ etcdctl get /testkey --rev 2
  /testkey
  hello world
  $ etcdctl compact 3
  compacted revision 3
  $ etcdctl get /testkey --rev 2 2>&1 | tail -1
  Error: etcdserver: mvcc: required revision has been compacted
  [1]

Leases, and a watch that sees one expire (contracts S110 to S115).

  $ start watch etcdctl watch /aaa/a --rev 4
  $ etcdctl lease grant 60
  lease [0-9a-f]{16} granted with TTL\(60s\) (re)
  $ etcdctl put /aaa/a 123 --lease=xyz
  Error: bad lease ID (*), expecting ID in Hex (glob)
  [128]
  $ lease=$(etcdctl lease grant 6 | cut -d' ' -f2)
  $ start renew etcdctl lease keep-alive $lease
  $ etcdctl put /aaa/a 123 --lease=$lease
  OK
  $ eventually has_lines 2 renew.log
  $ stop renew
  $ eventually has_lines 6 watch.log
  $ cat -E watch.log
  PUT$
  /aaa/a$
  123$
  DELETE$
  /aaa/a$
  $
  $ uniq renew.log
  lease [0-9a-f]{16} keepalived with TTL\(6\) (re)
  $ etcdctl lease keep-alive $lease
  lease [0-9a-f]{16} expired or revoked\. (re)

Keys are flat and sorted by bytes (contracts S67, S101, S126, S129, S130, S135).

  $ for key in /registry/namespaces/{kube-system,default} /kube-centos/network /Z /registry- foo; do
  >   etcdctl put $key 1
  > done | uniq
  OK
  $ etcdctl get /registry
  $ etcdctl get / --prefix | paste - - | tr '\t' =
  /Z=1
  /kube-centos/network=1
  /registry-=1
  /registry/namespaces/default=1
  /registry/namespaces/kube-system=1
  $ etcdctl get /registry/namespaces --prefix -w json | jq -r '.kvs[].key | @base64d'
  /registry/namespaces/default
  /registry/namespaces/kube-system

The data survives a kill, and the ports of old releases can be added (contracts S18, S136).

  $ stop watch && crash etcd
  $ start etcd etcd -listen-client-urls http://localhost:2379,http://localhost:4001 \
  >   -advertise-client-urls=http://localhost:2379
  $ ready etcd
  $ for port in 2379 4001; do etcdctl --endpoints=localhost:$port get foo --print-value-only; done
  1
  1
