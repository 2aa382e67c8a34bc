Three members with 2 GB and mutual TLS move from etcd, under kube-apiserver and kube-controller-manager.
This needs 17 GB of disk space.

  $ authority ca && certificate ca server && certificate ca peer && certificate ca client && kubernetes_certificates
  $ SCHEME=https PATIENCE=600
  $ export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=client.crt ETCDCTL_KEY=client.key
  $ SERVER=$RELEASES/etcd-3.7.4/etcd cluster --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt \
  >   --client-cert-auth --peer-cert-file peer.crt --peer-key-file peer.key --peer-trusted-ca-file ca.crt \
  >   --peer-client-cert-auth --quota-backend-bytes 8000000000 --snapshot-count 500 --snapshot-catchup-entries 500

ConfigMaps bypass the API server's cache, so the watcher gets every event from the members.
Without that cache, watches resume at old revisions, and etcd applies no write while it searches a long history.
So all watches begin after the filling.

  $ fill 2000 && apiserver --watch-cache-sizes 'configmaps#0' --etcd-compaction-interval 0
  $ export AFTER_REVISION=$(etcdctl --endpoints $(url 1) get none -w json | jq .header.revision)
  $ start watcher objects_into watched watch
  $ controller_manager && managed_namespace load
  $ touch acknowledged && start writer objects_into acknowledged write
  $ note_times() { tail -n0 -f acknowledged | while read -r; do echo $EPOCHREALTIME; done; }
  $ start objects note_times && load_continues && start_observer

  $ for n in 1 2; do move $n && says d$n 'ready on'; done; move 3 && moved 1 2 3
  $ grep -h "trying again with" d?.log
  [1]
  $ load_continues && verdict
  no write, event or lease was lost
  $ note_pause puts '2 GB, puts' && note_pause objects.log '2 GB, ConfigMaps'
  $ stop writer && no_object_is_lost

The controller manager still works, and renews its lease.

  $ renewal() { api /apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-controller-manager | jq .spec.renewTime; }
  $ renewed_since() { [[ $(renewal) > $1 ]]; }
  $ PATIENCE=90 managed_namespace later && eventually renewed_since "$(renewal)" && crash manager
