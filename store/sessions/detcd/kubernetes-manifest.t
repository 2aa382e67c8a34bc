The manifest follows the schemas of Kubernetes, and all its selectors match its pods (contract S134).

  $ file=$CLIENTS/../../store/packaging/kubernetes.yaml
  $ kubernetes-validate --strict "$file" | grep -c '^INFO'
  4
  $ python -c 'import json, sys, yaml; json.dump(list(yaml.safe_load_all(sys.stdin)), sys.stdout)' <"$file" >all.json
  $ spec() { jq -r ".[] | select(.kind == \"$1\").spec | $2" all.json; }
  $ jq -c '.[].spec | .template.metadata.labels // empty, .selector.matchLabels // .selector' all.json | uniq
  {"app.kubernetes.io/name":"detcd"}

The session takes the place of DNS and the kubelet. Each pod gets an address and a directory.

  $ service=$(spec StatefulSet .serviceName)
  $ jq -c ".[] | select(.metadata.name == \"$service\").spec | [.clusterIP, .publishNotReadyAddresses]" all.json
  ["None",true]
  $ pods=$(spec StatefulSet 'range(.replicas)')
  $ for n in $pods; do echo 127.0.0.1$n etcd-$n.$service{,.shop.svc}; done >hosts && mount --bind hosts /etc/hosts
  $ container() { spec StatefulSet ".template.spec.containers[0] | $1"; }
  $ container '.env[] | "\(.name) \(.valueFrom.fieldRef.fieldPath)"'
  POD metadata.name
  NAMESPACE metadata.namespace
  $ pod() {
  >   start etcd-$1 $(container '.command[]' |
  >     sed "s/\$(POD)/etcd-$1/; s/\$(NAMESPACE)/shop/; s/0\.0\.0\.0/127.0.0.1$1/; s|--data-dir=|&pod-$1|")
  > }
  $ probe() { curl -fso /dev/null "127.0.0.1$2:$(container ".$1Probe.httpGet | \"\(.port)\(.path)\"")"; }
  $ for n in $pods; do pod $n; done
  $ for n in $pods; do eventually probe startup $n && eventually probe readiness $n; done
  $ eventually etcdctl --endpoints=127.0.0.10:2379 endpoint health --cluster >/dev/null
  $ ls pod-0$(container '.volumeMounts[0].mountPath')
  data

The cluster serves while the disruption budget is used up.

  $ for n in $(spec PodDisruptionBudget 'range(.maxUnavailable)'); do stop etcd-$n; done
  $ eventually etcdctl --endpoints=127.0.0.12:2379 put key value
  OK
  $ pod 0 && eventually probe readiness 0
  $ etcdctl --endpoints=127.0.0.10:2379 get key --print-value-only
  value

Each pod loses its volume in turn while a client writes. The pods keep their IDs and every acknowledged write.

  $ all=--endpoints=127.0.0.10:2379,127.0.0.11:2379,127.0.0.12:2379
  $ write() { for i in $(seq 100000); do etcdctl $all put load/$i value && echo load/$i >>acknowledged; done; }
  $ has_more() { [ "$(wc -l <acknowledged)" -gt "$1" ]; }
  $ etcdctl $all member list >members && touch acknowledged && start writer write
  $ for n in $pods; do
  >   eventually has_more $(($(wc -l <acknowledged) + 10))
  >   crash etcd-$n && rm -r pod-$n && pod $n && eventually probe readiness $n
  > done
  $ stop writer && eventually etcdctl $all member list | diff - members
  $ for n in $pods; do
  >   eventually etcdctl --endpoints=127.0.0.1$n:2379 get load/ --prefix --keys-only | sort | comm -13 - <(sort acknowledged)
  > done

Without a quorum, the readiness probe fails and the liveness probe passes. So Kubernetes sends the member no clients,
but does not restart it.

  $ crash etcd-1 etcd-2 && ! probe readiness 0 && probe liveness 0
