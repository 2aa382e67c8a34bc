Members know each other by DNS names, whose addresses appear late and change (contract S134). The session has its own
mounts.

  $ echo 127.0.0.1 localhost etcd-0.etcd >hosts && mount --bind hosts /etc/hosts
  $ pod() { start $1 env "${@:3}" etcd --listen-peer-urls http://$2:2380 --listen-client-urls http://$2:2379 \
  >   --advertise-client-urls http://$1.etcd:2379; }
  $ pod etcd-0 127.0.0.1 ETCD_NAME=etcd-0 ETCD_INITIAL_ADVERTISE_PEER_URLS=http://etcd-0.etcd:2380
  $ ready etcd-0

The settings that `member add` prints start the new member. A cluster of two works (contract S90).

  $ eventually etcdctl member add etcd-1 --peer-urls=http://etcd-1.etcd:2380 | grep ^ETCD_ >settings
  $ echo 127.0.0.2 etcd-1.etcd >>hosts
  $ pod etcd-1 127.0.0.2 $(xargs <settings)
  $ eventually etcdctl --endpoints=etcd-1.etcd:2379 put key first
  OK

The pod returns at another address.

  $ crash etcd-1
  $ printf '127.0.0.1 localhost etcd-0.etcd\n127.0.0.9 etcd-1.etcd\n' >hosts
  $ pod etcd-1 127.0.0.9 $(xargs <settings)
  $ eventually etcdctl --endpoints=etcd-0.etcd:2379 put key second
  OK
  $ eventually etcdctl --endpoints=etcd-1.etcd:2379 get key --print-value-only
  second
