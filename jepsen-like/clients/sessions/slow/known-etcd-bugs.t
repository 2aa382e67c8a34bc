The test of real processes finds known bugs of etcd 3.5.1, and names their public reports.

  $ names() {
  >   "$CLIENTS/../../target/debug/jepsen-like" run --server "$RELEASES/etcd-3.5.1/etcd" --members "$1" \
  >     --for 30s --round 15s --seed 5 --faults /dev/null --report-dir "report-$1" >run.log 2>&1
  >   grep -q "etcd/issues/$2" "report-$1/index.html" || cat run.log
  > }
  $ names 3 18667
  $ names 1 15220
