The command lines of the Procfile, with the server under the name `etcd` (contracts S72 to S82, S133).

  $ process etcd1 etcd2 etcd3
  $ ready etcd1 etcd2 etcd3
  $ listeners
  127.0.0.1:12379 etcd
  127.0.0.1:12380 etcd
  127.0.0.1:22379 etcd
  127.0.0.1:22380 etcd
  127.0.0.1:32379 etcd
  127.0.0.1:32380 etcd
  $ eventually etcdctl --endpoints=localhost:12379 endpoint health --cluster | cut -d' ' -f1-3 | sort
  http://127.0.0.1:12379 is healthy:
  http://127.0.0.1:22379 is healthy:
  http://127.0.0.1:32379 is healthy:

One member stops but stays in the member list, and the other two keep serving. `sed` converts the table borders of
etcdctl 3.7 to ASCII.

  $ stop etcd2
  $ eventually etcdctl --write-out=table --endpoints=localhost:12379 member list | sed -E 's/─/-/g; s/│/|/g; s/[^ -~]{3}/+/g'
  +------------------+---------+--------+------------------------+------------------------+------------+
  |        ID        | STATUS  |  NAME  |       PEER ADDRS       |      CLIENT ADDRS      | IS LEARNER |
  +------------------+---------+--------+------------------------+------------------------+------------+
  | 8211f1d0f64f3269 | started | infra1 | http://127.0.0.1:12380 | http://127.0.0.1:12379 |      false |
  | 91bc3c398fb3c146 | started | infra2 | http://127.0.0.1:22380 | http://127.0.0.1:22379 |      false |
  | fd422379fda50e48 | started | infra3 | http://127.0.0.1:32380 | http://127.0.0.1:32379 |      false |
  +------------------+---------+--------+------------------------+------------------------+------------+
  $ eventually etcdctl --endpoints=localhost:12379 put key hello
  OK
  $ eventually etcdctl --endpoints=localhost:12379 get key
  key
  hello
  $ ! impatient --endpoints=localhost:22379 get key 2>/dev/null

The restarted member catches up on the write that it missed.

  $ process etcd2
  $ eventually etcdctl --endpoints=localhost:22379 get key
  key
  hello

The last member serves only local reads. It is alive, but not ready (contracts S2, U27).

  $ crash etcd1 etcd3
  $ ! impatient --endpoints=localhost:22379 put key lost 2>/dev/null
  $ ! impatient --endpoints=localhost:22379 get key 2>/dev/null
  $ etcdctl --endpoints=localhost:22379 get key --consistency=s
  key
  hello
  $ for path in livez 'health?serializable=true' readyz 'health?serializable=false'; do
  >   curl -so /dev/null -w "%{http_code} $path\n" "localhost:22379/$path"
  > done
  200 livez
  200 health?serializable=true
  503 readyz
  503 health?serializable=false
