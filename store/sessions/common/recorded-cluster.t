Commands and output that were recorded with etcd 3.6.14 on the cluster of the Procfile (contracts C24 to C30, C34).
Patterns stand for times, sizes, versions and Raft's counters. Lines without a fixed order are sorted.
`shown` prints stdout, and for a failure the last line of stderr. It also converts the tables of etcdctl 3.7 to ASCII.

  $ shown() {
  >   "$@" 2>errors | sed -E "s/─/-/g; s/│/|/g; s/[^ -~]{3}/+/g; s/( |^) *${learner:-LEARNER}/\1LEARNER/" && return
  >   local code=$? && tail -1 errors && return $code
  > }
  $ everyone=--endpoints=localhost:12379,localhost:22379,localhost:32379
  $ process etcd1 etcd2 etcd3 && ready etcd1 etcd2 etcd3
  $ eventually etcdctl $everyone move-leader 91bc3c398fb3c146 >/dev/null
  $ shown etcdctl --write-out=table --endpoints=localhost:12379 member list
  +------------------+---------+--------+------------------------+------------------------+------------+
  |        ID        | STATUS  |  NAME  |       PEER ADDRS       |      CLIENT ADDRS      | IS LEARNER |
  +------------------+---------+--------+------------------------+------------------------+------------+
  | 8211f1d0f64f3269 | started | infra1 | http://127.0.0.1:12380 | http://127.0.0.1:12379 |      false |
  | 91bc3c398fb3c146 | started | infra2 | http://127.0.0.1:22380 | http://127.0.0.1:22379 |      false |
  | fd422379fda50e48 | started | infra3 | http://127.0.0.1:32380 | http://127.0.0.1:32379 |      false |
  +------------------+---------+--------+------------------------+------------------------+------------+
  $ shown etcdctl --endpoints=localhost:12379 member list
  8211f1d0f64f3269, started, infra1, http://127.0.0.1:12380, http://127.0.0.1:12379, false
  91bc3c398fb3c146, started, infra2, http://127.0.0.1:22380, http://127.0.0.1:22379, false
  fd422379fda50e48, started, infra3, http://127.0.0.1:32380, http://127.0.0.1:32379, false
  $ shown etcdctl --endpoints=localhost:12379 endpoint status --cluster -w table
  +------------------------+------------------+---------+-----------------+---------+--------+-----------------------+--------+-----------+------------+-----------+------------+--------------------+--------+--------------------------+-------------------+
  |        ENDPOINT        |        ID        | VERSION | STORAGE VERSION | DB SIZE | IN USE | PERCENTAGE NOT IN USE | QUOTA  | IS LEADER | IS LEARNER | RAFT TERM | RAFT INDEX | RAFT APPLIED INDEX | ERRORS | DOWNGRADE TARGET VERSION | DOWNGRADE ENABLED |
  +------------------------+------------------+---------+-----------------+---------+--------+-----------------------+--------+-----------+------------+-----------+------------+--------------------+--------+--------------------------+-------------------+
  | http://127.0.0.1:12379 | 8211f1d0f64f3269 | ??????? | ??????????????? | ??????? | ?????? | ????????????????????? | 2.1 GB |     false |      false | ????????? | ?????????? | ?????????????????? |        |                          |             false | (glob)
  | http://127.0.0.1:22379 | 91bc3c398fb3c146 | ??????? | ??????????????? | ??????? | ?????? | ????????????????????? | 2.1 GB |      true |      false | ????????? | ?????????? | ?????????????????? |        |                          |             false | (glob)
  | http://127.0.0.1:32379 | fd422379fda50e48 | ??????? | ??????????????? | ??????? | ?????? | ????????????????????? | 2.1 GB |     false |      false | ????????? | ?????????? | ?????????????????? |        |                          |             false | (glob)
  +------------------------+------------------+---------+-----------------+---------+--------+-----------------------+--------+-----------+------------+-----------+------------+--------------------+--------+--------------------------+-------------------+
  $ shown etcdctl --endpoints=localhost:12379 endpoint health --cluster | sort
  http://127.0.0.1:12379 is healthy: successfully committed proposal: took = * (glob)
  http://127.0.0.1:22379 is healthy: successfully committed proposal: took = * (glob)
  http://127.0.0.1:32379 is healthy: successfully committed proposal: took = * (glob)
  $ shown etcdctl --endpoints=localhost:12379 put key hello
  OK
  $ shown etcdctl --endpoints=localhost:22379 get key
  key
  hello

The leader is killed.

  $ crash etcd2
  $ shown eventually etcdctl --write-out=table --endpoints=localhost:12379 member list
  +------------------+---------+--------+------------------------+------------------------+------------+
  |        ID        | STATUS  |  NAME  |       PEER ADDRS       |      CLIENT ADDRS      | IS LEARNER |
  +------------------+---------+--------+------------------------+------------------------+------------+
  | 8211f1d0f64f3269 | started | infra1 | http://127.0.0.1:12380 | http://127.0.0.1:12379 |      false |
  | 91bc3c398fb3c146 | started | infra2 | http://127.0.0.1:22380 | http://127.0.0.1:22379 |      false |
  | fd422379fda50e48 | started | infra3 | http://127.0.0.1:32380 | http://127.0.0.1:32379 |      false |
  +------------------+---------+--------+------------------------+------------------------+------------+
  $ shown eventually etcdctl --endpoints=localhost:12379 put key hello2
  OK
  $ shown etcdctl --endpoints=localhost:12379 get key
  key
  hello2
  $ shown impatient --endpoints=localhost:22379 get key
  Error: context deadline exceeded
  [1]
  $ shown env ETCDCTL_DIAL_TIMEOUT=10s ETCDCTL_COMMAND_TIMEOUT=10s etcdctl --endpoints=localhost:12379 endpoint health --cluster | sort
  Error: unhealthy cluster
  http://127.0.0.1:12379 is healthy: successfully committed proposal: took = * (glob)
  http://127.0.0.1:32379 is healthy: successfully committed proposal: took = * (glob)
  [1]
  $ shown etcdctl --endpoints=localhost:12379 member add infra4 --peer-urls=http://127.0.0.1:42380
  Error: etcdserver: unhealthy cluster
  [1]

The killed member restarts and catches up.

  $ process etcd2
  $ shown eventually etcdctl --endpoints=localhost:22379 get key
  key
  hello2

A learner joins, is promoted, and is removed.

  $ eventually etcdctl --endpoints=localhost:12379 member add infra4 --peer-urls=http://127.0.0.1:42380 --learner >added
  $ read -r _ learner _ <added && shown cat added | grep -v CLUSTER=
  Member LEARNER added as learner to cluster ef37ad9dc622a7c4
  
  ETCD_NAME="infra4"
  ETCD_INITIAL_ADVERTISE_PEER_URLS="http://127.0.0.1:42380"
  ETCD_INITIAL_CLUSTER_STATE="existing"
  $ grep CLUSTER= added | cut -d'"' -f2 | tr , '\n' | sort
  infra1=http://127.0.0.1:12380
  infra2=http://127.0.0.1:22380
  infra3=http://127.0.0.1:32380
  infra4=http://127.0.0.1:42380
  $ shown etcdctl --endpoints=localhost:12379 member list | sort
  8211f1d0f64f3269, started, infra1, http://127.0.0.1:12380, http://127.0.0.1:12379, false
  91bc3c398fb3c146, started, infra2, http://127.0.0.1:22380, http://127.0.0.1:22379, false
  LEARNER, unstarted, , http://127.0.0.1:42380, , true
  fd422379fda50e48, started, infra3, http://127.0.0.1:32380, http://127.0.0.1:32379, false
  $ shown etcdctl --endpoints=localhost:12379 member promote $learner
  Error: etcdserver: can only promote a learner member which is in sync with leader
  [1]
  $ start etcd4 env $(grep ^ETCD_ added | xargs) etcd --listen-peer-urls=http://127.0.0.1:42380 \
  >   --{listen,advertise}-client-urls=http://127.0.0.1:42379 && ready etcd4
  $ shown etcdctl --endpoints=localhost:12379 member list | sort
  8211f1d0f64f3269, started, infra1, http://127.0.0.1:12380, http://127.0.0.1:12379, false
  91bc3c398fb3c146, started, infra2, http://127.0.0.1:22380, http://127.0.0.1:22379, false
  LEARNER, started, infra4, http://127.0.0.1:42380, http://127.0.0.1:42379, true
  fd422379fda50e48, started, infra3, http://127.0.0.1:32380, http://127.0.0.1:32379, false
  $ shown etcdctl --endpoints=localhost:42379 get key
  Error: etcdserver: rpc not supported for learner
  [1]
  $ shown etcdctl --endpoints=localhost:42379 get key --consistency=s
  key
  hello2
  $ shown etcdctl --endpoints=localhost:42379 put key x
  Error: etcdserver: rpc not supported for learner
  [1]
  $ shown etcdctl --endpoints=localhost:42379 member list
  Error: etcdserver: rpc not supported for learner
  [1]
  $ shown etcdctl --endpoints=localhost:42379 endpoint status
  localhost:42379, LEARNER, 3.*, 3.?.0, *B, *B, *%, 2.1 GB, false, true, *, *, *, , , false (glob)
  $ shown eventually etcdctl --endpoints=localhost:12379 member promote $learner
  Member LEARNER promoted in cluster ef37ad9dc622a7c4
  $ shown etcdctl --endpoints=localhost:12379 member promote $learner
  Error: etcdserver: can only promote a learner member
  [1]
  $ shown etcdctl --endpoints=localhost:12379 member list | sort
  8211f1d0f64f3269, started, infra1, http://127.0.0.1:12380, http://127.0.0.1:12379, false
  91bc3c398fb3c146, started, infra2, http://127.0.0.1:22380, http://127.0.0.1:22379, false
  LEARNER, started, infra4, http://127.0.0.1:42380, http://127.0.0.1:42379, false
  fd422379fda50e48, started, infra3, http://127.0.0.1:32380, http://127.0.0.1:32379, false
  $ shown eventually etcdctl --endpoints=localhost:12379 member remove $learner
  Member LEARNER removed from cluster ef37ad9dc622a7c4
  $ shown etcdctl --endpoints=localhost:12379 member list
  8211f1d0f64f3269, started, infra1, http://127.0.0.1:12380, http://127.0.0.1:12379, false
  91bc3c398fb3c146, started, infra2, http://127.0.0.1:22380, http://127.0.0.1:22379, false
  fd422379fda50e48, started, infra3, http://127.0.0.1:32380, http://127.0.0.1:32379, false
  $ shown etcdctl --endpoints=localhost:12379 member remove $learner
  Error: etcdserver: member not found
  [1]
  $ wait ${pids[etcd4]} || true
  $ shown impatient --endpoints=localhost:42379 get key
  Error: context deadline exceeded
  [1]

Only the leader can transfer the leadership.

  $ eventually etcdctl $everyone move-leader fd422379fda50e48 >/dev/null
  $ eventually etcdctl $everyone endpoint health >/dev/null
  $ shown etcdctl --endpoints=localhost:12379 move-leader 8211f1d0f64f3269
  Error: no leader endpoint given at [localhost:12379]
  [128]
  $ shown etcdctl --endpoints=localhost:22379 move-leader 8211f1d0f64f3269
  Error: no leader endpoint given at [localhost:22379]
  [128]
  $ shown etcdctl --endpoints=localhost:32379 move-leader 8211f1d0f64f3269
  Leadership transferred from fd422379fda50e48 to 8211f1d0f64f3269

Two of three members are killed.

  $ crash etcd2 etcd3
  $ shown impatient --endpoints=localhost:12379 put key y
  Error: context deadline exceeded
  [1]
  $ shown impatient --endpoints=localhost:12379 get key
  Error: context deadline exceeded
  [1]
  $ shown etcdctl --endpoints=localhost:12379 get key --consistency=s
  key
  hello2
  $ shown impatient --endpoints=localhost:12379 endpoint health
  Error: unhealthy cluster
  [1]
  $ eventually sh -c 'curl -s localhost:12379/metrics | grep -qx "etcd_server_has_leader 0"'
  $ curl -s http://localhost:12379/health
  {"health":"false","reason":"RAFT NO LEADER"}
  $ curl -s http://localhost:12379/readyz | grep . | sort
  [+]data_corruption ok
  [+]non_learner ok
  [+]serializable_read ok
  [-]linearizable_read failed: etcdserver: request timed out
  $ curl -s http://localhost:12379/livez
  ok
  $ curl -s http://localhost:12379/health?serializable=true
  {"health":"true","reason":""} (no-eol)
