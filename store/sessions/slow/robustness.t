The traffic and the checkers of etcd's robustness tests run against three members (contract K49).
../README.md lists the checks.

  $ status() { etcdctl --endpoints "$(url $1)" endpoint status -w json | jq -e ".[0].Status | $2"; }
  $ writes_continue() { eventually status $1 ".header.revision > $(eventually status $1 .header.revision) + 150" >/dev/null; }
  $ with_fault() {
  >   rm -rf m?.etcd finish && cluster --snapshot-count=50 --watch-progress-notify-interval=100ms
  >   start checks "$CLIENTS/target/go/robustness.test" -test.run=$2 -test.timeout=10m -endpoints="$(endpoints)"
  >   writes_continue 1 && $1 && healthy && writes_continue 1
  >   touch finish && wait ${pids[checks]} && tail -1 checks.log || cat checks.log
  >   crash m1 m2 m3
  > }

The leader is killed. It restarts after the others have taken more writes.
The killed leader must not be m1, because etcd's compaction traffic panics if the first endpoint reports an older
revision than before.

  $ kill_leader() {
  >   eventually etcdctl --endpoints "$(endpoints)" move-leader $(member_id m2) >/dev/null
  >   crash m2 && writes_continue 1 && member 2
  > }
  $ with_fault kill_leader TestEtcdTraffic
  PASS
  $ with_fault kill_leader TestKubernetesTraffic
  PASS

The test fails if keys vanish that none of its clients has deleted.

  $ lose_keys() { eventually etcdctl del key --prefix; }
  $ with_fault lose_keys TestEtcdTraffic | grep -Eo 'no request explains revision|^FAIL'
  no request explains revision
  FAIL
