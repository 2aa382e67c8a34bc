A real kube-apiserver stores its objects on three members with mutual TLS. The members begin as etcd.
One client creates and updates ConfigMaps throughout, and another watches them.

  $ authority ca && certificate ca server && certificate ca peer && certificate ca client && kubernetes_certificates
  $ SCHEME=https
  $ export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=client.crt ETCDCTL_KEY=client.key
  $ flags=(--cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth
  >   --peer-cert-file peer.crt --peer-key-file peer.key --peer-trusted-ca-file ca.crt --peer-client-cert-auth
  >   --watch-progress-notify-interval 5s)
  $ SERVER=$RELEASES/etcd-3.7.4/etcd cluster "${flags[@]}"

ConfigMaps bypass the API server's cache, which may skip events after an outage. So the watcher must get every event
from the members. Without compaction, it can always resume.

  $ apiserver --watch-cache-sizes 'configmaps#0' --etcd-compaction-interval 0
  $ api /api/v1/namespaces --json '{"metadata": {"name": "load"}}' | jq -r .status.phase
  Active
  $ touch acknowledged && start watcher objects_into watched watch && start writer objects_into acknowledged write
  $ load_continues

All members stop, and detcd starts with the same flags, as docs/start/move-from-etcd.md describes. The API server keeps running.

  $ stop m1 m2 m3
  $ cluster "${flags[@]}" && load_continues
  $ echo m?.etcd/member/etcd
  m1.etcd/member/etcd m2.etcd/member/etcd m3.etcd/member/etcd

The leader is killed, and returns after the others have taken more writes.

  $ leader() {
  >   etcdctl --endpoints "$(endpoints)" endpoint status | awk -F', ' '/, true, false, /{ print $1 }' |
  >     grep -oP '127.0.0.\K\d'
  > }
  $ n=$(eventually leader)
  $ crash m$n && load_continues
  $ member $n "${flags[@]}" && healthy

The members restart one at a time.

  $ for n in 1 2 3; do stop m$n && member $n "${flags[@]}" && ready m$n && load_continues; done
  $ healthy && stop writer && no_object_is_lost
  $ eventually api /readyz
  ok

A new API server fills its cache with the same objects.

  $ crash watcher apiserver
  $ apiserver && no_object_is_lost
