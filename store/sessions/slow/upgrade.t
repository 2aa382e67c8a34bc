A cluster of each earlier detcd is upgraded under load, one member at a time, and downgraded again.
Each replaced member misses more writes than the log keeps, and later leads. So both versions send snapshots and entries to each other.

  $ short_log="--snapshot-count=10 --snapshot-catchup-entries=1"
  $ comes_back() {
  >   load_continues && member $1 $short_log && healthy
  >   eventually etcdctl --endpoints "$(endpoints)" move-leader $(member_id m$1) >/dev/null
  >   load_continues
  > }
  $ has_format_2() { head -c 8 m$1.etcd/member/state.redb | grep -q detcd-db; }

While one member is old, the others can go back as they are, even after a crash. Later, their directories need a conversion.

  $ up_and_down() {
  >   old=$RELEASES/detcd-$1/etcd && mkdir $1 && cd $1
  >   SERVER=$old cluster $short_log && start_load
  >   for n in 1 2; do stop m$n && comes_back $n; done
  >   eventually grep -q "applied snapshot" m1.log
  >   crash m1 && SERVER=$old comes_back 1
  >   eventually grep -q "sent database snapshot" m2.log
  >   for n in 1 3; do stop m$n && comes_back $n; done
  >   for n in 1 2 3; do eventually has_format_2 $n; done
  >   for n in 1 2 3; do
  >     stop m$n && etcdutl migrate --data-dir m$n.etcd --data-format 2 2>/dev/null
  >     as_member $n $old --listen-peer-urls $(url $n 2380) --listen-client-urls $(url $n) --advertise-client-urls $(url $n) 2>&1 | grep -o 'not a database of detcd' | uniq
  >     etcdutl migrate --data-dir m$n.etcd --data-format 1 && SERVER=$old comes_back $n
  >   done
  >   stop writer && nothing_is_lost
  >   stop watcher m1 m2 m3 && cd ..
  > }
  $ up_and_down 2d6c084
  not a database of detcd
  m1.etcd has data format 1
  not a database of detcd
  m2.etcd has data format 1
  not a database of detcd
  m3.etcd has data format 1
  $ up_and_down 0b2ed7c2
  not a database of detcd
  m1.etcd has data format 1
  not a database of detcd
  m2.etcd has data format 1
  not a database of detcd
  m3.etcd has data format 1

A member with an empty disk is repaired only after the last upgrade.

  $ SERVER=$old cluster && for n in 3 2; do stop m$n && member $n && healthy; done
  $ eventually etcdctl --endpoints "$(endpoints)" move-leader $(member_id m2) >/dev/null
  $ crash m3 && rm -r m3.etcd && member 3
  $ eventually grep -q 'another member runs a release without self-repair' m2.log
  $ stop m1 && member 1 && healthy
