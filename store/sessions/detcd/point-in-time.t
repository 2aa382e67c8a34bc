Restore to any moment, and undo (contracts C60 to C63).

  $ job() { start job etcd backup save backups --every 36500d --changes "$@"; }
  $ listed() { etcd backup list backups | grep "$1"; }
  $ stored() { eventually listed "revisions .* to $1 can" >/dev/null; }
  $ restore() { rm -rf copy.etcd && etcd backup restore backups --data-dir copy.etcd "$@" 2>&1 | grep -v '{'; }
  $ serve_copy() { start copy etcd --data-dir copy.etcd && ready copy; }
  $ grant() { etcdctl lease grant "$1" | cut -d' ' -f2; }
  $ cluster && job --endpoints "$(url 3),$(url 2),$(url 1)" && eventually grep -q storing job.log
  $ lock=$(grant 5000) && spare=$(grant 7000)
  $ for key in /app/changed /app/deleted /app/same /other; do etcdctl put $key good; done >/dev/null
  $ etcdctl put /app/lock held --lease $lock && stored 6
  OK
  $ good=$(listed times | tail -1 | cut -d' ' -f5)
  $ stat -c %a backups/*.changes backups/*.changes/* | uniq
  700
  600

The job leaves a dead member. An undo needs no history in the cluster, and changes nothing without a yes.

  $ stop m3 && eventually etcdctl endpoint health >/dev/null
  $ for key in /app/changed /app/new /other; do etcdctl put $key bad; done >/dev/null
  $ { etcdctl del /app/deleted && etcdctl lease revoke $lock && stored 11 && etcdctl compact 11; } >/dev/null
  $ etcd backup undo backups --prefix /app/ --since $good </dev/null
  revert /app/changed
  create /app/deleted
  delete /app/new
  skip   /app/lock (its lease has ended)
  detcd: cannot compare revision 6 with the cluster; check that these are its backups
  detcd: type yes to set 3 keys back to revision 6
  detcd: nothing was changed
  [1]
  $ echo yes | etcd backup undo backups --prefix /app/ --since $good 2>&1 | tail -1
  set 3 keys back to revision 6
  $ etcdctl get / --prefix | xargs
  /app/changed good /app/deleted good /app/same good /other bad
  $ etcd backup undo backups --prefix=1 --since 6 --yes
  nothing to undo since revision 6

A killed job catches up, in several files if it has missed much. A large undo takes several pages and transactions.

  $ stored 12 && crash job && head -c 750000 /dev/urandom | base64 -w0 >value
  $ for key in {1..20}; do etcdctl put /many/large$key <value; done >/dev/null
  $ for part in 1 2 3; do { echo; printf "put /many/$part-%s x\n" {1..100}; echo; echo; } | etcdctl txn; done >/dev/null
  $ etcdctl get /many/ --prefix >many && job && stored 35
  $ find backups/*.changes -size +15M
  $ for since in 12 35; do etcd backup undo backups --prefix /many/ --since $since --yes | tail -1; done
  set 320 keys back to revision 12
  set 320 keys back to revision 35
  $ etcdctl get /many/ --prefix | cmp - many

Users and their passwords are stored too.

  $ revision() { etcdctl get a -w json "$@" | jq .header.revision; }
  $ stored $(revision) && stop job
  $ for command in 'user add root:secret' 'user grant-role root root' 'put a 1' 'auth enable'; do
  >   etcdctl $command
  > done >/dev/null
  $ last=$(revision --user root:secret) && job --user root:secret && stored $last && stop job m1 m2
  $ etcd backup verify backups --all
  * is good, revision 1 (glob)
  the changes after * are good up to revision * (glob)
  $ rm -r m?.etcd && for number in 1 2 3; do as_member $number etcd backup restore backups --at latest; done 2>/dev/null | uniq
  restored revision * from etcd_*.bak, with the leases and users of *Z (glob)
  $ ETCDCTL_USER=root:secret cluster && etcdctl get /many/ --prefix --user root:secret | cmp - many
  $ etcdctl get a 2>&1 | tail -1; stop m1 m2 m3
  Error: etcdserver: user name is empty

An earlier moment has its leases, and no users.

  $ restore --at $good --bump-revision 1000000000 --mark-compacted && serve_copy
  restored revision 6 from * (glob)
  $ revision && etcdctl user list && etcdctl lease timetolive $lock --keys && stop copy
  1000000006
  lease * granted with TTL(5000s), remaining(*s), attached keys([/app/lock]) (glob)
  $ restore --at 7 | grep ^restored && serve_copy && etcdctl get / --prefix | xargs && etcdctl lease timetolive $spare
  restored revision 7 from * (glob)
  /app/changed bad /app/deleted good /app/lock held /app/same good /other good
  lease * granted with TTL(7000s), remaining(*s) (glob)

The restored cluster reuses revisions. Neither an undo nor the job mixes the two histories.

  $ for value in $(seq 8 99); do etcdctl put a $value; done >/dev/null
  $ etcd backup undo backups --prefix /other --since 12 --yes
  detcd: the cluster's history does not include revision 12 of these backups
  [1]
  $ etcd backup undo backups --prefix /many/ --since 35 --yes
  detcd: the cluster's history does not include revision 35 of these backups
  [1]
  $ job && eventually has_lines 4 job.log && stop job && grep gap job.log
  detcd: gap: the changes end at revision *: the cluster has another history, so it was restored or replaced; a new snapshot follows (glob)
  $ etcd backup restore backups --data-dir other.etcd --at 12 2>&1 | grep abandoned
  detcd: this is revision 12 of *Z, and the changes break off before etcd_*.bak; if the cluster was restored there, this history may be abandoned, so give a time (glob)

A compaction while the job is down leaves a gap.

  $ rm -r backups && job && eventually listed times >/dev/null && stop job
  $ { for value in 1 2 3; do etcdctl put a $value; done && etcdctl compact 102; } >/dev/null
  $ job && stored 102 && grep gap job.log
  detcd: gap: the changes end at revision 99: the cluster has compacted its history; a new snapshot follows
  $ for next in 103 104; do etcdctl put a $next >/dev/null && stored $next; done; stop job copy
  $ listed revisions
  etcd: revisions 99 to 99 can be restored
  etcd: revisions 102 to 104 can be restored
  etcd: gap: revisions 100 to 101 are not stored
  $ etcd backup verify backups >/dev/null && etcd backup verify backups --all 2>&1 | tail -2
  gap: revisions 100 to 101 are not stored
  detcd: changes are missing, damaged or unreadable
  [1]
  $ restore | tail -1
  detcd: later changes are stored but were not restored; --at restores them
  $ for moment in 100 105 2020-01-01T00:00:00Z noon; do restore --at $moment | sed -n 1p; done; test ! -e copy.etcd
  detcd: revision 100 is not stored: there is a gap between 99 and 102; `detcd backup list` shows what can be restored
  detcd: revision 105 is not stored: the changes end at 104; `detcd backup list` shows what can be restored
  detcd: the state at 2020-01-01T00:00:00.000Z is not stored: the changes begin at * (glob)
  error: invalid value 'noon' for '--at <MOMENT>': use a revision, a time with its zone such as 2026-01-31T12:00:00Z, or latest

The check of the age finds a dead job. Foreign files hide no moment, even if they have the names of changes.

  $ sleep 2 && etcd backup verify backups --max-age 1s >/dev/null
  detcd: the newest restorable moment is *Z, which is older than --max-age; check that the job runs, and read its log (glob)
  [1]
  $ folder=$(ls -d backups/*.changes | tail -1) && mkdir $folder/1_900_0_00000001_00000002.v1
  $ touch $folder/notes $folder/1_901_0_00000000_00000003.v1 backups/etcd_2999-01-01_00-00-00.bak
  $ restore --at latest && rm backups/etcd_2999*
  detcd: skipping the damaged etcd_2999-01-01_00-00-00.bak: its SHA-256 hash is missing or wrong
  restored revision 104 from * (glob)
  $ etcd backup verify backups --max-age 1d >/dev/null && rm -r $folder/notes $folder/1_90?_*

A damaged or missing file is never skipped.

  $ file=$(ls backups/*/*_103_* | sed -n 1p) && echo >>$file && restore --at 104
  detcd: the file * of etcd_*.bak is damaged: its checksum is wrong (glob)
  [1]
  $ etcd backup verify backups >/dev/null
  detcd: changes are missing, damaged or unreadable
  [1]
  $ listed 'revisions 102' && etcd backup list backups --quick | grep 'revisions 102'
  etcd: revisions 102 to 102 can be restored
  etcd: revisions 102 to 104 are stored, but were not checked
  $ rm $file && restore --at latest; test ! -e copy.etcd
  detcd: etcd_*.bak lacks the file of changes after revision 102; * (glob)

Retention removes the changes with their snapshot.

  $ restore --at 102 >/dev/null && serve_copy && ls -d backups/* >old
  $ is_gone() { ! printf '%s\n' backups/* | grep -Ff old; }
  $ job --every 1s --keep 1 && eventually is_gone && stop job

An undo points out a key that may be a lock.

  $ rm -r backups && etcdctl put a 1 >/dev/null && job && stored 103
  $ etcdctl put /lock held --lease $(grant 5000) >/dev/null
  $ etcd backup undo backups --prefix /lock --since 103 --yes
  delete /lock (its lease is alive: it may be a lock)
  set 1 key back to revision 103

The job replaces a snapshot that was removed.

  $ rm backups/*.bak && sleep 10 && stored 105 && stop job copy && grep gap job.log
  detcd: gap: the changes end at revision 105: etcd_*.bak was removed, so its changes are lost; a new snapshot follows (glob)
