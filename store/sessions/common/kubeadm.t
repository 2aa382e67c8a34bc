A control plane with kubeadm's flags and certificate names (contracts U21, S17, S127). All nodes share one network here,
so each has its own address in the place of 127.0.0.1.

  $ names=IP:127.0.0.1,IP:10.0.0.1,IP:10.0.0.2
  $ authority ca && certificate ca server $names && certificate ca peer $names && certificate ca healthcheck-client
  $ node() {
  >   ip address replace 10.0.0.$1 dev lo
  >   start cp$1 etcd --name=cp$1 --data-dir=cp$1.etcd --advertise-client-urls=https://10.0.0.$1:2379 \
  >     --listen-client-urls=https://127.0.0.$1:2379,https://10.0.0.$1:2379 \
  >     --initial-advertise-peer-urls=https://10.0.0.$1:2380 --listen-peer-urls=https://10.0.0.$1:2380 \
  >     --cert-file=server.crt --key-file=server.key --trusted-ca-file=ca.crt --client-cert-auth=true \
  >     --peer-cert-file=peer.crt --peer-key-file=peer.key --peer-trusted-ca-file=ca.crt \
  >     --peer-client-cert-auth=true --snapshot-count=10000 --listen-metrics-urls=http://127.0.0.$1:2381 \
  >     --feature-gates=InitialCorruptCheck=true --watch-progress-notify-interval=5s "${@:2}"
  > }
  $ etcdctl() { command etcdctl --cacert ca.crt --cert healthcheck-client.crt --key healthcheck-client.key "$@"; }
  $ first=cp1=https://10.0.0.1:2380
  $ mkdir -m 700 cp1.etcd && node 1 --initial-cluster=$first

The probes of new and old releases need no certificate, and their port serves no keys (contract U23).

  $ eventually curl -sf 127.0.0.1:2381/readyz
  ok
  $ curl -sf 127.0.0.1:2381/livez
  ok
  $ curl -sf '127.0.0.1:2381/health?'{'exclude=NOSPACE&serializable=true',serializable=false} | jq -r .health
  true
  true
  $ curl -sf 127.0.0.1:2381/metrics | grep ^etcd_server_is_leader
  etcd_server_is_leader 1
  $ curl -sf 127.0.0.1:2381/v3/kv/range -d '{"key":"YQ=="}'
  [22]

An idle watch gets a progress notification after the configured 5 s, not the default ten minutes (contracts U12, K44).

  $ etcdctl put /registry/namespaces/default x
  OK
  $ start watch etcdctl watch /registry/pods --progress-notify
  $ eventually grep -m1 progress watch.log
  progress notify: 2

A second node joins as a learner, which is alive but not ready (contracts U24, C27).

  $ eventually etcdctl member add cp2 --learner --peer-urls=https://10.0.0.2:2380 | sed -n 1p
  Member * added as learner to cluster * (glob)
  $ id=$(member_id https://10.0.0.2:2380)
  $ etcdctl member promote $id 2>&1 | tail -1
  Error: etcdserver: can only promote a learner member which is in sync with leader
  [1]
  $ joining="--initial-cluster=$first,cp2=https://10.0.0.2:2380 --initial-cluster-state=existing"
  $ node 2 $joining && ready cp2
  $ eventually curl -sf 127.0.0.2:2381/livez
  ok
  $ curl -s 127.0.0.2:2381/readyz | grep non_learner
  [-]non_learner failed: * (glob)
  $ eventually etcdctl member promote $id
  Member [ 0-9a-f]{16} promoted in cluster [ 0-9a-f]{16} (re)
  $ eventually curl -sf 127.0.0.2:2381/readyz
  ok

A kubeadm upgrade compares the versions, copies the data directory and restarts the member. The member must also start
from the copy (contract U25).

  $ eventually etcdctl endpoint status --cluster -w json | jq -r '.[] | "\(.Endpoint) \(.Status.version)"' | sort
  https://10.0.0.1:2379 3.7.* (glob)
  https://10.0.0.2:2379 3.7.* (glob)
  $ stop cp2 && cp -r cp2.etcd copy && rm -r cp2.etcd && mv copy cp2.etcd && node 2 $joining
  $ eventually etcdctl --endpoints=https://10.0.0.2:2379 get /registry/namespaces/default --print-value-only
  x

Operators list alarms, defragment, and move the leadership before they remove a member (contracts U28, C25, C34).

  $ eventually etcdctl alarm list
  $ eventually etcdctl defrag --cluster | sort
  Finished defragmenting etcd member[https://10.0.0.1:2379]. took * (glob)
  Finished defragmenting etcd member[https://10.0.0.2:2379]. took * (glob)
  $ lead() {
  >   etcdctl --endpoints=https://10.0.0.1:2379,https://10.0.0.2:2379 move-leader $(member_id cp$1) &&
  >     curl -sf 127.0.0.$1:2381/metrics | grep -x 'etcd_server_is_leader 1'
  > }
  $ eventually lead 2 >/dev/null && eventually lead 1
  Leadership transferred from [0-9a-f]+ to [0-9a-f]+ (re)
  etcd_server_is_leader 1
  $ eventually etcdctl member remove $id
  Member [ 0-9a-f]{16} removed from cluster [ 0-9a-f]{16} (re)
  $ eventually etcdctl member list
  *, started, cp1, https://10.0.0.1:2380, https://10.0.0.1:2379, false (glob)

Backup and restore (contract U26).

  $ etcdctl --endpoints=https://127.0.0.1:2379 snapshot save backup.db 2>/dev/null
  Snapshot saved at backup.db
  Server version 3.7.0
  $ crash cp1 && rm -r cp1.etcd
  $ etcdutl --data-dir cp1.etcd snapshot restore backup.db >restore.log 2>&1
  $ node 1 --initial-cluster=$first
  $ eventually etcdctl get /registry --prefix
  /registry/namespaces/default
  x
