Clients of the JSON gateway on a cluster with TLS, client certificates and users (contracts J18, U30).
The long election timeout keeps the leader in place on a busy machine.

  $ authority ca && certificate ca root
  $ SUBJECT=/O=test certificate ca server && SUBJECT=/O=test certificate ca nameless
  $ export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=root.crt ETCDCTL_KEY=root.key
  $ SCHEME=https cluster --bcrypt-cost=4 --election-timeout=5000 \
  >   --{,peer-}{cert-file=server.crt,key-file=server.key,trusted-ca-file=ca.crt,client-cert-auth}
  $ { etcdctl user add root:top && etcdctl user grant-role root root &&
  >   etcdctl role add app && etcdctl role grant-permission app readwrite /app/ --prefix &&
  >   etcdctl user add alice:secret && etcdctl user grant-role alice app && etcdctl auth enable; } | tail -1
  Authentication Enabled

  $ etcd3gw() { python "$CLIENTS/python/etcd3gw_tls.py" "$@"; }
  $ etcd3gw nameless alice secret /app/key
  watched b'value'
  read [b'value']
  $ etcd3gw nameless alice secret /other
  {*"etcdserver: permission denied"*} (glob)
  [1]
  $ etcd3gw nameless alice wrong /app/key
  {*"etcdserver: authentication failed, invalid user ID or password"*} (glob)
  [1]

A certificate with a common name is refused (contract J23).

  $ etcd3gw root alice secret /app/key
  CommonName of client sending a request against gateway will be ignored and not used as expected
  [1]

  $ timeout 120 python "$CLIENTS/python/patroni_leader.py" nameless alice secret 2>patroni.log || cat patroni.log
  first acquires: True
  second acquires: False
  first renews: True
  first resigns: True
  second acquires: True
