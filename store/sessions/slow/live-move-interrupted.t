A live takeover is refused or interrupted at each step. A client writes throughout.

  $ real=$RELEASES/etcd-3.7.4/etcd
  $ SERVER=$real cluster && start_observer
  $ start other tail -f /dev/null && eventually grep -q tail /proc/${pids[other]}/cmdline
  $ etcd takeover live --pid ${pids[other]} 2>&1 | tail -n 1
  detcd: cannot run with the settings of process \d+; nothing was changed (re)
  [1]

A stopped command removes its files.

  $ move 1 && says d1 'ready on m2, m3$' && stop d1 && grep ^detcd: d1.log | tail -n 1
  detcd: etcd keeps running, and its data is unchanged. To go on, run this command again
  $ ls m1.etcd/member | xargs
  lock snap wal

A member whose command was killed is no longer ready.

  $ move 1 2 && says d1 'ready on m3$' && crash d2
  $ waits_for() { grep ^detcd: $1.log | tail -n 1 | grep -q "ready on $2$"; }
  $ eventually waits_for d1 'm2, m3' && move 3 && eventually waits_for d3 m2 && puts_continue 20 && on_etcd
  m1 m2 m3

The commands end if etcd ends, or if the members change.

  $ kill -KILL ${pids[m3]} && says d3 'To go on' && grep ^detcd: d3.log | tail -n 1
  detcd: etcd's data is unchanged. To go on, start etcd, and run this command again
  $ SERVER=$real member 3 && healthy
  $ etcdctl member update $(member_id m3) --peer-urls $(url 3 2380) >/dev/null
  $ says d1 'To go on' && grep ^detcd: d1.log | tail -n 2
  detcd: the members of the cluster have changed
  detcd: etcd keeps running, and its data is unchanged. To go on, run this command again

One member crashes with its command, and starts as detcd. The other two complete the move.

  $ move 1 && says d1 'ready on' && crash d1 && kill -KILL ${pids[m1]}
  $ member 1 && puts_continue 20 && move 2 3 && moved 2 3 && ready m1 && verdict
  no write, event or lease was lost
  $ crash m1 d2 d3 && rm -r m?.etcd puts

Two commands crash just after they have killed etcd. A supervisor restarts the third etcd, which fails.

  $ SERVER=$real cluster && start_observer && move 1 2 3
  $ for n in 1 2; do grep -q 'etcd has ended' <(timeout 90 tail -n +1 -f d$n.log) && crash d$n; done
  $ member 1 && member 2 && moved 3 && SERVER=$real member 3 && wait ${pids[m3]}
  [1]
  $ verdict
  no write, event or lease was lost
  $ crash m1 m2 d3 && rm -r m?.etcd puts

A member that the others have left behind follows them at once. A supervisor keeps trying to restart its etcd.

  $ SERVER=$real cluster && start_observer
  $ crash m1 m2 && member 1 && member 2 && ready m1 m2
  $ mapfile -d '' command </proc/${pids[m3]}/cmdline
  $ supervise() { for _ in $(seq 600); do "${command[@]}"; sleep 0.1; done; }
  $ start supervisor supervise && move 3 && moved 3 && stop supervisor && grep -m1 ^detcd: d3.log && verdict
  detcd: etcd has no quorum, because other members run detcd; killing etcd, and converting its files
  no write, event or lease was lost
  $ crash m1 m2 d3

With authentication, the command needs root's password. Until the first write, the move can be undone.

  $ flags=(--data-dir one --wal-dir log --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls $(url 1))
  $ start m1 $real "${flags[@]}" && ready m1
  $ for command in 'put a b' 'user add root:secret' 'auth enable'; do etcdctl $command >/dev/null; done
  $ move 1 && says d1 'To go on' && grep -c "give root's credentials" d1.log
  1
  $ export ETCDCTL_USER=root:secret
  $ move 1 && moved 1 && etcdctl get a -w json | jq -c '[.header.revision, .count]'
  [2,1]
  $ stop d1 && etcd takeover undo "${flags[@]}"
  one belongs to etcd again
  $ start m1 $real "${flags[@]}" && ready m1 && etcdctl get a --print-value-only
  b
  $ move 1 && moved 1 && etcdctl put a c && stop d1
  OK
  $ etcd takeover undo "${flags[@]}" 2>&1 | grep -o 'has stored changes'
  has stored changes
  [1]

The manual's command works even if it may not take etcd's sockets.

  $ unset ETCDCTL_USER && start m1 $real --data-dir plain && disown && ready m1 && etcdctl put a b
  OK
  $ mkdir bin && ln -s "$(command -v etcd)" bin/detcd && line=$(grep setsid $SESSIONS/../../docs/start/move-live.md)
  $ PATH=$PWD/bin:$PATH start shell strace -f --seccomp-bpf -e pidfd_getfd -e inject=pidfd_getfd:error=EPERM sh -c "$line"
  $ says move "warning: cannot take over etcd's sockets" && says move 'is now the member' && ready move
  $ etcdctl get a --print-value-only && kill $(pidof detcd) && wait ${pids[shell]}
  b

A command ends at the moment of the kill, and etcd accepts another write. detcd continues with the copy.

  $ start m1 $real --data-dir resumed && ready m1 && etcdctl put a b
  OK
  $ start d1 strace -f -o /dev/null -e inject=pidfd_send_signal:error=EPERM:signal=KILL etcd takeover live --pid ${pids[m1]}
  $ wait ${pids[d1]} 2>/dev/null; etcdctl put a c
  OK

A refused command keeps that copy.

  $ mkdir resumed/member/etcd && move 1 && says d1 'To go on' && rmdir resumed/member/etcd
  $ kill -KILL ${pids[m1]} && flock resumed/member/snap/db true && cp -a resumed reset && cp -a resumed emptied
  $ start m1 etcd --data-dir resumed && ready m1 && grep -o 'continuing with the copy' m1.log
  continuing with the copy
  $ etcdctl get a --print-value-only && stop m1 && find resumed -name 'verified*'
  c

The copy is discarded if etcd has started anew, although the IDs and the term are the same.

  $ rm -r reset/member/{snap,wal} && start m1 $real --data-dir reset && ready m1
  $ for n in $(seq 60); do etcdctl put new $n >/dev/null; done; crash m1
  $ start m1 etcd --data-dir reset && ready m1 && grep -o 'discarding the copy' m1.log
  discarding the copy
  $ etcdctl get --prefix '' && stop m1
  new
  60

A member does not start empty if the operator has removed the files of a complete conversion.

  $ touch emptied/member/takeover && rm emptied/member/*.taken-over
  $ timeout 60 etcd --data-dir emptied 2>&1 | grep -o 'are gone; run `detcd takeover undo`'
  are gone; run `detcd takeover undo`
  [1]
  $ etcd takeover undo --data-dir emptied && start m1 etcd --data-dir emptied && ready m1
  emptied belongs to etcd again
  $ etcdctl get a --print-value-only && stop m1
  c

A single member of an early etcd 3.5 must not be killed.

  $ start m1 $RELEASES/etcd-3.5.1/etcd && ready m1 && etcdctl put a b && etcdctl defrag >/dev/null
  OK
  $ move 1 && says d1 'To go on' && grep -o 'a single member.*killed' d1.log
  a single member of etcd 3.5.1 can lose an acknowledged write when it is killed
