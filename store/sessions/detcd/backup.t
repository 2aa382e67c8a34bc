Backups in a folder (contract S32).

  $ start etcd etcd && ready etcd
  $ etcdctl put a 1 && etcd backup save backups
  OK
  saved and verified etcd_????-??-??_??-??-??.bak, revision 2 (glob)
  $ stat -c %a backups backups/*
  700
  600
  $ date_newest() { mv "$(ls backups/* | tail -1)" "backups/etcd_$1_12-00-00.bak"; }
  $ date_newest 2020-01-01
  $ for day in 2 3; do etcdctl put a $day && etcd backup save backups && date_newest 2020-01-0$day; done >/dev/null
  $ etcd backup list backups
  2020-01-01T12:00:00Z * etcd_2020-01-01_12-00-00.bak (glob)
  2020-01-02T12:00:00Z * etcd_2020-01-02_12-00-00.bak (glob)
  2020-01-03T12:00:00Z * etcd_2020-01-03_12-00-00.bak (glob)
  $ etcd backup verify backups --max-age 1d
  etcd_2020-01-03_12-00-00.bak is good, revision 4
  detcd: no backup was saved within --max-age
  [1]

A read error may be temporary, so `restore` fails instead of using an older backup. `verify` reports the error and
continues with the other backups.

  $ unreadable() {
  >   strace -f -o trace -P "$(realpath backups/etcd_2020-01-03_12-00-00.bak)" -e inject=pread64:error=EIO etcd backup "$@"
  > }
  $ unreadable restore backups --data-dir none
  detcd: cannot read etcd_2020-01-03_12-00-00.bak from backups: Input/output error (os error 5)
  [1]
  $ unreadable verify backups --all
  cannot read etcd_2020-01-03_12-00-00.bak from backups: Input/output error (os error 5)
  etcd_2020-01-02_12-00-00.bak is good, revision 3
  etcd_2020-01-01_12-00-00.bak is good, revision 2
  detcd: damaged or unreadable backups: 1 of 3
  [1]

A restore skips a damaged backup, unless it was asked for by name.

  $ printf damage | dd of=backups/etcd_2020-01-03_12-00-00.bak bs=1 seek=9000 conv=notrunc status=none
  $ etcd backup verify backups --all
  etcd_2020-01-03_12-00-00.bak is damaged: its SHA-256 hash is missing or wrong
  etcd_2020-01-02_12-00-00.bak is good, revision 3
  etcd_2020-01-01_12-00-00.bak is good, revision 2
  detcd: damaged or unreadable backups: 1 of 3
  [1]
  $ restore() { etcd backup restore backups "$@" 2>&1 | grep -v '{'; }
  $ restore --data-dir newest
  detcd: skipping the damaged etcd_2020-01-03_12-00-00.bak: its SHA-256 hash is missing or wrong
  restored etcd_2020-01-02_12-00-00.bak, revision 3
  $ restore --data-dir earlier --before 2020-01-02T12:59:59+01:00
  restored etcd_2020-01-01_12-00-00.bak, revision 2
  $ restore --data-dir none etcd_2020-01-03_12-00-00.bak | tail -1
  detcd: no good backup matches; `detcd backup verify --all` shows the good ones
  [1]
  $ test ! -e none
  $ restore --data-dir newest etcd_2020-01-01_12-00-00.bak
  detcd: data-dir "newest" not empty or could not be read
  [1]
  $ stop etcd && start etcd etcd --data-dir newest && ready etcd
  $ etcdctl get a --print-value-only
  2

Retention leaves other files and other labels alone.

  $ touch backups/notes.txt backups/other_2019-01-01_00-00-00.bak && ln -s loop backups/loop
  $ etcd backup save backups --keep 3
  saved and verified *, revision 3 (glob)
  removed etcd_2020-01-01_12-00-00.bak
  $ etcd backup save backups --keep-for 7d
  saved and verified *, revision 3 (glob)
  removed etcd_2020-01-02_12-00-00.bak
  removed etcd_2020-01-03_12-00-00.bak
  $ ls -A backups | grep -v ^etcd_
  loop
  notes.txt
  other_2019-01-01_00-00-00.bak
  $ restore
  detcd: backups has the labels etcd, other; choose one with --label
  [1]
  $ etcd backup verify backups --label etcd --max-age 1d
  * is good, revision 3 (glob)

Jobs that save in the same second all keep their snapshots, and remove the same old one.

  $ mkdir shared && cp "$(ls backups/etcd_* | tail -1)" shared/etcd_2020-01-01_00-00-00.bak
  $ ln -s etcd_2020-01-02_00-00-00.bak shared/etcd_2020-01-02_00-00-00.bak
  $ seq 4 | xargs -P4 -I{} etcd backup save shared --keep-for 1d >/dev/null
  $ etcd backup verify shared --all | grep -c 'is good'
  4

A failed removal leaves no half backup, and the next one takes what is left.

  $ old=shared/etcd_2020-01-03_00-00-00.bak && cp "$(ls backups/etcd_* | tail -1)" $old && mkdir $old.changes
  $ stuck=$old.changes/1_1_0_00000000_00000001.v1 && touch $stuck && mount --bind $stuck $stuck
  $ etcd backup save shared --keep-for 1d
  saved and verified *, revision 3 (glob)
  detcd: cannot remove etcd_2020-01-03_00-00-00.bak.changes from shared: Device or resource busy (os error 16)
  [1]
  $ etcd backup verify shared --all | grep -c 'is good'
  5
  $ umount $stuck && etcd backup save shared --keep 1 >/dev/null && test ! -e $old.changes

The metrics are written even if the check fails.

  $ etcd backup verify shared --max-snapshot-age 1d --metrics-file metrics >/dev/null && grep -v '^#' metrics
  detcd_backup_restorable_timestamp_seconds{location="shared",label=""} ?????????? (glob)
  detcd_backup_restorable_age_seconds{location="shared",label=""} *.??? (glob)
  detcd_backup_verify_success{location="shared",label=""} 1
  $ etcd backup verify shared --label none --metrics-file metrics; grep -v '^#' metrics
  detcd: shared has no backups with the label none
  detcd_backup_restorable_timestamp_seconds{location="shared",label="none"} 0
  detcd_backup_restorable_age_seconds{location="shared",label="none"} +Inf
  detcd_backup_verify_success{location="shared",label="none"} 0
  $ etcd backup verify shared --metrics-file shared >/dev/null
  detcd: cannot write shared: it is not a regular file; give --metrics-file a file in a writable folder
  [1]

A restarted schedule saves no second backup in one period.

  $ start schedule etcd backup save backups --every 36500d --keep 1
  $ eventually has_lines 1 schedule.log && stop schedule && cat schedule.log
  next backup at 2069-12-07T00:00:00Z

A killed job's temporary files are removed, even if they have filled the disk.

  $ mkdir tight && mount -t tmpfs -o nr_inodes=16 tmpfs tight && mkdir tight/.detcd-backup-killed
  $ ! touch tight/.detcd-backup-killed/{lock,{1..16}} 2>/dev/null
  $ etcd backup save tight && ls -A tight
  saved and verified *, revision 3 (glob)
  etcd_*.bak (glob)

A full disk removes no backup, and the schedule continues afterwards.

  $ mkdir small && mount -t tmpfs -o size=1m tmpfs small && etcd backup save small >/dev/null
  $ ! cat /dev/zero >small/filler 2>/dev/null
  $ start schedule etcd backup save small --every 1s --keep 1
  $ eventually grep -q 'No space left.*trying again' schedule.log && etcd backup verify small
  * is good, revision 3 (glob)
  $ rm small/filler && eventually grep -q removed schedule.log
  $ etcdctl put a 4 && eventually grep -q 'revision 4' schedule.log
  OK
  $ stop schedule etcd && ! ls -A small | grep -v ^etcd_

Wrong arguments create nothing.

  $ for flag in --keep=0 --every=5 --label=a/b; do etcd backup save none $flag 2>&1 | sed -n 1p; done
  error: invalid value '0' for '--keep <COUNT>': use a whole number from 1 on
  error: invalid value '5' for '--every <DURATION>': use a duration from 1s to 36500d, such as 30m, 6h or 7d
  error: invalid value 'a/b' for '--label <LABEL>': use 1 to 200 letters, digits, dots, dashes or underscores
  [2]
  $ test ! -e none

A member without a quorum supplies no backup.

  $ member 1 && member 2 && ready m1 m2 && crash m2
  $ ETCDCTL_COMMAND_TIMEOUT=3s etcd backup save stale
  detcd: cannot get a snapshot: 127.0.0.1:2379: * (glob)
  [1]
  $ ls -A stale && crash m1

A client certificate authenticates the backup. If an endpoint refuses, the next one is used.

  $ authority ca && certificate ca server && certificate ca root
  $ start etcd etcd --listen-client-urls https://127.0.0.1:2379,http://127.0.0.1:2378 --client-cert-auth \
  >   --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt && ready etcd
  $ for command in 'user add root --no-password' 'user grant-role root root' 'auth enable'; do
  >   etcdctl --endpoints 127.0.0.1:2378 $command
  > done >/dev/null
  $ etcd backup save secure --endpoints http://127.0.0.1:2378
  detcd: cannot get a snapshot: *user name is empty* (glob)
  [1]
  $ ETCDCTL_CACERT=ca.crt etcd backup save secure --cert root.crt --key root.key \
  >   --endpoints http://127.0.0.1:2378,https://127.0.0.1:2379
  saved and verified *, revision 4 (glob)
