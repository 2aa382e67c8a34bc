A cluster of an earlier detcd is upgraded under load, one member at a time, and downgraded again.
Each replaced member leads for a while, so both versions replicate to each other.

  $ old=$RELEASES/detcd-2d6c084/etcd
  $ replace() {
  >   stop m$1 && load_continues
  >   member $1 --snapshot-count=50 && healthy
  >   eventually etcdctl --endpoints "$(endpoints)" move-leader $(member_id m$1) >/dev/null
  >   load_continues
  > }
  $ SERVER=$old cluster --snapshot-count=50 && start_load
  $ for n in 1 2 3; do replace $n; done
  $ for n in 1 2 3; do SERVER=$old replace $n; done
  $ stop writer && nothing_is_lost
