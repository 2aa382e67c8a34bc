Each folder of a member may be plain, a link, a bind mount, a disk or an image's layer. `--wal-dir` and the permissions vary too.
After each event, the member takes a write, crashes, loses its files `*.log`, and restarts.

  $ . "$SESSIONS/shell/layouts.bash"
  $ layouts start 0
  25 passed
  $ layouts restore 1
  25 passed

`takeover check` predicts the takeover, and an undo brings back every file.

  $ layouts takeover 2
  25 passed

A directory of data format 2 is converted, goes back, and is converted again.

  $ layouts upgrade 3
  25 passed

A container has volumes only for the database and the log.

  $ container() { mkdir -p db log $1/member/{snap,wal} && mount --bind db $1/member/snap && mount --bind log $1/member/wal; }
  $ container first && start one etcd --data-dir first && ready one && etcdctl put greeting kept && crash one
  OK
  $ container second && start one etcd --data-dir second && ready one && has_greeting kept && stop one
  $ tool etcdutl defrag --data-dir second && tool etcdutl snapshot restore second --data-dir third
  $ start one etcd --data-dir third && ready one && has_greeting kept && stop one

For an earlier release, such a database must move.

  $ etcdutl migrate --data-dir second --data-format 2 2>&1 | grep -o 'first mount.*'
  first mount or link the disk of member/snap at member instead; * (glob)
  [1]
  $ mv second/member/snap/state* second/member && etcdutl migrate --data-dir second --data-format 2
  an earlier release needs --wal-dir second/member/wal
  second has data format 2

`snap/db` never passes for a backup.

  $ ! cp third/member/snap/db copy.db 2>/dev/null && test ! -e copy.db
  $ etcdutl snapshot status third/member/snap/db
  Error: third/member/snap/db has no data: save a snapshot, or restore the whole data directory
  [1]

On a full disk, the member keeps a removed file open until there is room for it.

  $ mkdir small && mount -t tmpfs -o size=8m none small && start one etcd --data-dir small && ready one
  $ etcdctl put greeting saved && etcdctl defrag >/dev/null && ! cat /dev/zero 2>/dev/null >small/filler
  OK
  $ rm small/member/wal-* && eventually grep -q 'free some space for them' one.log
  $ rm small/filler && eventually grep -q 'put back a file' one.log && crash one
  $ start one etcd --data-dir small && ready one && has_greeting saved
