One machine has several names, and flags and certificates use any of them (contracts F31, F78). The session has its own
mounts. `GODEBUG` gives a self-built etcd the resolver of etcd's releases.

  $ printf '127.0.0.1 localhost a.clients a.peers\n' >hosts && mount --bind hosts /etc/hosts
  $ export GODEBUG=netdns=go
  $ authority ca && certificate ca peer 'DNS:*.peers'
  $ pod() { start $1 etcd --name $1 --listen-peer-urls https://127.0.0.1:$2380 --listen-client-urls http://127.0.0.1:$2379 \
  >   --advertise-client-urls http://127.0.0.1:$2379 --peer-cert-file peer.crt --peer-key-file peer.key \
  >   --peer-trusted-ca-file ca.crt "${@:3}"; }

A founder advertises its address, and is listed by its name.

  $ pod first 2 --initial-advertise-peer-urls https://127.0.0.1:2380 --initial-cluster first=https://a.peers:2380
  $ ready first

A joining member advertises nothing, and uses another name for itself than the cluster. The wildcard in its certificate
matches only the last name of its address.

  $ eventually etcdctl member add second --peer-urls=https://a.peers:3380 >/dev/null
  $ pod second 3 --initial-cluster-state existing --initial-cluster first=https://a.peers:2380,second=https://a.clients:3380
  $ eventually etcdctl --endpoints=127.0.0.1:3379 put key value
  OK

A restore compares in the same way.

  $ etcdctl snapshot save saved.db >/dev/null 2>&1
  $ restore() { etcdutl snapshot restore saved.db --data-dir $1 --initial-cluster default=http://a.peers:2380 \
  >   --initial-advertise-peer-urls http://$1:2380 >/dev/null 2>&1; }
  $ restore 127.0.0.1
  $ restore 127.0.0.2
  [1]
