The test of real processes moves clusters from etcd, injects faults afterwards, and checks the whole history.

  $ from() {
  >   "$CLIENTS/../../target/debug/jepsen-like" run --server "$(command -v etcd)" --move-from "$RELEASES/$1/etcd" \
  >     --for 15s --round 15s --report-dir report "${@:2}"
  > }
  $ moves() { from "$@" >run.log 2>&1 && grep 'takeover: ' run.log || cat run.log; }
  $ moves etcd-3.5.1 --seed 1
  interrupted-takeover: 1
  takeover: 3
  $ moves etcd-3.7.4 --seed 2 --backups
  interrupted-takeover: 1
  takeover: 3
  $ moves etcd-3.7.4 --seed 3 --members 1
  takeover: 1

A move that detcd would refuse starts no cluster.

  $ from etcd-3.5.1 --members 1
  jepsen-like: --move-from needs etcd 3.5.5 or later for a single member
  [3]
