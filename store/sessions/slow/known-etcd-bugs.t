The test of real processes finds known bugs of etcd 3.5.1, and names their public reports.
The second bug is a race, so each search gets three attempts.

  $ names() {
  >   "$CLIENTS/../../target/debug/jepsen-like" run --server "$RELEASES/etcd-3.5.1/etcd" --members "$1" \
  >     --for 30s --round 15s --seed 5 --faults /dev/null --report-dir report >run.log 2>&1
  >   grep -q "etcd/issues/$2" run.log
  > }
  $ finds() { names "$@" || names "$@" || names "$@" || cat run.log; }
  $ finds 3 18667
  $ finds 1 15220
