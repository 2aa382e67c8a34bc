detcd takes over directories of etcd with a long past. Each member must list the same members as etcd did.

  $ run() {
  >   start m$2 $1 --name m$2 --data-dir m$2.etcd --strict-reconfig-check=false --snapshot-count=10 \
  >     --listen-peer-urls $(url $2 2380) --initial-advertise-peer-urls $(url $2 2380) \
  >     --listen-client-urls $(url $2) --advertise-client-urls $(url $2) "${@:3}"
  > }
  $ peers() { for n; do echo m$n=$(url $n 2380); done | paste -sd,; }
  $ found() { run $1 1 --initial-cluster $(peers 1); writes; }
  $ add() { eventually etcdctl member add m$1 --peer-urls $(url $1 2380) "${@:2}" >/dev/null; }
  $ join() { run $1 $2 --initial-cluster-state existing --initial-cluster $(peers "${@:3}"); ready m$2; }
  $ promote() { eventually etcdctl member promote $(member_id $(url $1 2380)) >/dev/null; }
  $ writes() { for n in $(seq 15); do eventually etcdctl put k $n >/dev/null; done; }
  $ members() { etcdctl --endpoints $(url $1) member list | cut -d, -f1,4,6; }
  $ switch() { stop $(printf 'm%s ' "${@:2}"); for n in "${@:2}"; do run $1 $n; done; writes; }
  $ take_over() {
  >   writes; members 1 >expected
  >   for n; do etcd takeover check --pid ${pids[m$n]} | grep -c 'can take over'; done | paste -s
  >   switch etcd "$@"
  >   for n; do eventually prints "$(cat expected)" members $n >/dev/null; done; wc -l <expected
  > }
  $ finish() { crash $(printf 'm%s ' "$@"); rm -r m?.etcd; }
  $ old=$(echo $RELEASES/etcd-3.4.*/etcd) middle=$RELEASES/etcd-3.5.1/etcd new=$RELEASES/etcd-3.7.4/etcd

Two members joined as learners under 3.4 and got a snapshot. Then the cluster was upgraded.

  $ found $old; switch $old 1
  $ add 2 --learner; join $old 2 1 2; promote 2
  $ add 3 --learner; join $old 3 1 2 3; promote 3
  $ switch $middle 1 2 3
  $ take_over 1 2 3
  1\t1\t1 (esc)
  3
  $ finish 1 2 3

A cluster of two was restored as one member by 3.4, whose database keeps the former members, and was then upgraded.

  $ found $old; add 2; join $old 2 1 2; writes
  $ etcdctl snapshot save backup.db >/dev/null 2>&1; finish 1 2
  $ restore() {
  >   $1 snapshot restore backup.db --name m1 --data-dir m1.etcd --initial-cluster $(peers 1) \
  >     --initial-advertise-peer-urls $(url 1 2380) --initial-cluster-token other >/dev/null 2>&1
  > }
  $ restore ${old}ctl; run $old 1; writes; switch $middle 1
  $ take_over 1
  1
  1
  $ finish 1

3.7 restored the same file. The cluster grew, was forced back to one member, and got a learner. It refused a second
learner and a member with a used address.

  $ restore ${new}utl; run $new 1; writes; add 2; join $new 2 1 2; writes; crash m2; stop m1
  $ run $new 1 --force-new-cluster; writes; add 3 --learner; join $new 3 1 3
  $ etcdctl member add m4 --peer-urls $(url 4 2380) --learner 2>&1 | tail -1
  Error: etcdserver: too many learner members in cluster
  [1]
  $ etcdctl member add m4 --peer-urls $(url 1 2380) 2>&1 | tail -1
  Error: etcdserver: Peer URLs already exists
  [1]
  $ members 1 >expected; stop m3; switch etcd 1; run etcd 3; members 1 | diff - expected; promote 3
  $ finish 1 3

A voter that was added under etcd starts for the first time under detcd. With two voters, there is no leader before.

  $ found $new; add 2; stop m1; run etcd 1
  $ join etcd 2 1 2; writes; finish 1 2
  $ found $new; add 2; join $new 2 1 2; add 3
  $ take_over 1 2
  1\t1 (esc)
  3
  $ join etcd 3 1 2 3; crash m2; writes; finish 1 3

A takeover without writes can be undone.

  $ found $new; stop m1; run etcd 1; ready m1; stop m1
  $ etcd takeover undo --data-dir m1.etcd
  m1.etcd belongs to etcd again
  $ run $new 1; eventually etcdctl get k --print-value-only; crash m1
  15

The directory of the killed etcd can be restored. No etcd starts on a directory that detcd has restored or founded.

  $ etcdutl snapshot restore m1.etcd --data-dir restored 2>/dev/null
  $ start restored etcd --data-dir restored; eventually etcdctl get k --print-value-only; stop restored
  15
  $ start founded etcd --data-dir founded; ready founded; stop founded
  $ etcdutl snapshot restore m1.etcd --data-dir unused 2>/dev/null
  $ for etcd in $old $middle $new; do for directory in founded unused; do
  >   timeout 30 $etcd --data-dir $directory 2>&1 | grep -c -m1 'not a directory'
  > done; done 2>/dev/null | paste -s || true
  1\t1\t1\t1\t1\t1 (esc)
