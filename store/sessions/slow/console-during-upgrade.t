The console of a new member, beside members of a release that repairs itself but does not share its metrics.

  $ old=$RELEASES/detcd-8dd06cf3/etcd
  $ member 1 --enable-console && SERVER=$old member 2 && SERVER=$old member 3 && healthy
  $ browse() { node "$CLIENTS/../../store/member/console/tests/states.js" "$(url 1)" "$CLIENTS/target/console" "$1"; }
  $ browse mixed
  $ stop m2 m3 && openssl rand 9000 >m3.etcd/member/state.redb && SERVER=$old member 3 && browse mixedRepair
