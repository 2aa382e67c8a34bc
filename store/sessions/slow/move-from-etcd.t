A cluster of etcd under load moves to detcd and back, as docs/start/move-from-etcd.md describes. One watch lasts throughout.

  $ real=$RELEASES/etcd-3.7.4
  $ SERVER=$real/etcd cluster --snapshot-count=50
  $ lease=$(eventually etcdctl lease grant 3600 | cut -d' ' -f2)
  $ for command in "put leased x --lease=$lease" 'user add alice:secret' 'role add app' 'user grant-role alice app'; do
  >   eventually etcdctl $command >/dev/null
  > done
  $ others() { etcdctl user get alice && etcdctl lease timetolive $lease --keys | sed 's/.*attached //'; }
  $ eventually etcdctl member list >members
  $ start_load

All members stop, and detcd starts with the same flags.

  $ stop m1 m2 m3
  $ cluster --snapshot-count=50 && load_continues
  $ echo m?.etcd/member/etcd
  m1.etcd/member/etcd m2.etcd/member/etcd m3.etcd/member/etcd
  $ eventually etcdctl member list | diff members -
  $ eventually others
  User: alice
  Roles: app
  keys([leased])

Moving back to etcd needs a snapshot, so the writer must stop first.

  $ stop writer && nothing_is_lost
  $ etcdctl snapshot save backup.db >save.log 2>&1
  $ stop m1 m2 m3
  $ timeout 60 "$real/etcd" --data-dir m1.etcd 2>refusal.log
  [1]
  $ mkdir unpacked && tar c m1.etcd 2>/dev/null | tar x -C unpacked
  $ timeout 60 "$real/etcd" --data-dir unpacked/m1.etcd 2>refusal.log
  [1]
  $ rm -r m?.etcd
  $ for n in 1 2 3; do as_member $n "$real/etcdutl" snapshot restore backup.db >restore.log 2>&1 || cat restore.log; done
  $ SERVER=$real/etcd cluster && nothing_is_lost
  $ eventually others
  User: alice
  Roles: app
  keys([leased])

The members move to detcd again, now one at a time. At each step, two etcd or two detcd members form a quorum.

  $ start_writer
  $ for n in 1 2 3; do stop m$n && member $n && load_continues; done
  $ healthy && stop writer && nothing_is_lost
