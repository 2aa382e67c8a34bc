Clusters of etcd move under load, as docs/start/move-live.md describes. While two members wait for the third, etcd
compacts, and begins a new log file.

  $ move_from() {
  >   mkdir $1 && cd $1
  >   SERVER=$RELEASES/$1/etcd cluster --snapshot-count=500 && fill 10 && start_observer
  >   eventually etcdctl member list >members
  >   move 1 2 && says d1 'ready on m3$' && says d2 'ready on m3$'
  >   fill 60 && etcdctl compact 100 >/dev/null && on_etcd
  >   move 3 && moved 1 2 3 && verdict && note_pause puts $1
  >   grep -h "trying again with\|converting its files\|^detcd: warning" d?.log
  >   eventually etcdctl member list | diff members -
  > }
  $ move_from etcd-3.5.1 && crash d1 d2 d3 && cd ..
  m1 m2 m3
  no write, event or lease was lost
  $ move_from etcd-3.6.14 && crash d1 d2 d3 && cd ..
  m1 m2 m3
  no write, event or lease was lost
  $ move_from etcd-3.7.4
  m1 m2 m3
  no write, event or lease was lost

The commands behave like other members: they reload their settings, and services can replace them one at a time.

  $ kill -HUP ${pids[d1]} && eventually grep -q 'reloaded the settings' d1.log
  $ etcdctl del --prefix /move/ >/dev/null && start_observer
  $ for n in 1 2 3; do stop d$n && member $n && ready m$n; done; verdict
  no write, event or lease was lost
