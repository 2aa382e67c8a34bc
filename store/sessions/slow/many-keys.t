All keys of a large Kubernetes cluster are listed (contract S130).

  $ start etcd etcd --max-txn-ops=5000 && ready etcd
  $ for namespace in {1..20}; do
  >   seq -f /registry/pods/$namespace/%g 5000 | jq -cRn '{success: [inputs | {request_put: {key: @base64}}]}' |
  >     curl -s localhost:2379/v3/kv/txn -d @- | jq .succeeded
  > done | uniq
  true
  $ etcdctl get /registry --prefix --keys-only | grep -c ^/registry/pods/
  100000

`check datascale` reports the memory for its keys and removes them (contract C48).

  $ etcdctl check datascale --load=s 2>/dev/null | tail -1
  PASS: Approximate system memory used : * MB. (glob)
  $ etcdctl get /etcdctl-check-datascale/ --prefix -w json | jq -c '[.header.revision > 10000, .count]'
  [true,null]
