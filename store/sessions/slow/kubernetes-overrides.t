A real kube-apiserver spreads its objects over two clusters with mutual TLS, as docs/operate/kubernetes.md describes.

  $ authority ca && certificate ca server && certificate ca peer && certificate ca client && kubernetes_certificates
  $ SCHEME=https
  $ export ETCDCTL_CACERT=ca.crt ETCDCTL_CERT=client.crt ETCDCTL_KEY=client.key
  $ flags=(--cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth
  >   --peer-cert-file peer.crt --peer-key-file peer.key --peer-trusted-ca-file ca.crt --peer-client-cert-auth)
  $ first=$(endpoints) second=$(url 1 3379),$(url 2 3379),$(url 3 3379)
  $ second_cluster() {
  >   for n in 1 2 3; do
  >     start b$n etcd --name b$n "${flags[@]}" --initial-cluster "b1=$(url 1 3380),b2=$(url 2 3380),b3=$(url 3 3380)" \
  >       --listen-peer-urls "$(url $n 3380)" --initial-advertise-peer-urls "$(url $n 3380)" \
  >       --listen-client-urls "$(url $n 3379)" --advertise-client-urls "$(url $n 3379)"
  >   done
  >   eventually etcdctl --endpoints "$second" endpoint health >/dev/null
  > }
  $ cluster "${flags[@]}" && second_cluster

  $ core=/api/v1/namespaces/split leases=/apis/coordination.k8s.io/v1/namespaces/split/leases
  $ create() { api "$1" --json "{\"metadata\": {\"name\": \"$2\"}${3:+, $3}}" >/dev/null; }
  $ event() { create $core/events "$1" '"involvedObject": {"namespace": "split"}'; }
  $ names() { eventually api "$1" | jq -r '.items[].metadata.name'; }
  $ keys() { etcdctl --endpoints "$1" get /registry/ --prefix --keys-only | grep /split/; }

One Event is older than the overrides. It stays in the first cluster, where the API server no longer sees it.

  $ apiserver && create /api/v1/namespaces split && event old && crash apiserver
  $ apiserver --etcd-servers-overrides "/events#${second//,/;},coordination.k8s.io/leases#${second//,/;}"
  $ event new && create $leases node && create $core/configmaps before
  $ keys "$first"
  /registry/configmaps/split/before
  /registry/events/split/old
  $ keys "$second"
  /registry/events/split/new
  /registry/leases/split/node
  $ names $core/events
  new

The first cluster takes writes while the second is down. Afterwards, all objects are there.

  $ crash b1 b2 b3 && create $core/configmaps during
  $ second_cluster && names $core/events && names $leases && names $core/configmaps
  new
  node
  before
  during
