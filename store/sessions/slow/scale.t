Three members hold the pods of Kubernetes's largest supported cluster (contract U31): 150,000 pods in two versions,
which make 1.2 GB, with 10,000 watchers. The session needs 15 GB of disk. It does not check speed.

  $ nodes=5000
  $ SERVER=$CLIENTS/../../target/dist/bin/etcd PATIENCE=600 ETCDCTL_COMMAND_TIMEOUT=5m
  $ export ETCD_QUOTA_BACKEND_BYTES=$((8 << 30))
  $ cluster

Each watcher gets its events in order, and each member lists all pods.

  $ "$CLIENTS/target/go/scale" $nodes "$(endpoints)" 2>scale.log || { tail scale.log; false; }

A killed member recovers the same history as the others have.

  $ peak_mib() { awk '/^VmHWM/ { print int($2 / 1024) }' /proc/${pids[$1]}/status; }
  $ peak_mib m1 >peaks && crash m1 && member 1 && healthy
  $ etcdctl --endpoints "$(endpoints)" endpoint hashkv -w json |
  >   jq -c "map(.HashKV) | [length, (map(.hash) | unique | length), all(.header.revision == 1 + 60 * $nodes)]"
  [3,1,true]

Each member's peak memory stays below 1 GiB, although it stores 1.2 GB.

  $ for name in m1 m2 m3; do peak_mib $name; done >>peaks
  $ awk '{ print ($1 < 1024 ? "ok" : $1 " MiB") }' peaks | xargs
  ok ok ok ok
