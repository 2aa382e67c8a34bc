The audit log names the user of each change, through gRPC and the JSON gateway.

  $ mkdir logs && mount -t tmpfs -o size=4m tmpfs logs
  $ serve() { start etcd etcd --bcrypt-cost 4 "$@" && ready etcd; }
  $ audited() { serve --audit-log-path logs/audit "$@"; }
  $ take() { jq -r 'del(.ts) | map(tostring) | join(" ")' logs/audit && rm logs/audit; }
  $ ctl() { etcdctl "$@" >/dev/null; }
  $ post() { curl -sSf "127.0.0.1:2379/v3/$1" -H "Authorization: $token" -d "$2"; }
  $ audited && ctl put open secret
  $ for user in root alice bob; do ctl user add $user:pw && ctl user grant-role $user root; done
  $ ctl user add guest:pw && ctl auth enable && export ETCDCTL_USER=alice:pw
  $ token=$(post auth/authenticate '{"name": "bob", "password": "pw"}' | jq -r .token)
  $ ctl put /a secret
  $ printf 'value("/a") = "other"\n\nput /untaken secret\n\nput /b secret\ndel open\n\n' | ctl txn
  $ ctl del / --prefix && ctl del missing && ctl get /a
  $ ! ETCDCTL_USER=guest:pw ctl put refused secret 2>/dev/null
  $ post lease/grant '{"ID": 255, "TTL": 3600}' >/dev/null && ctl put leased secret --lease ff
  $ post lease/revoke '{"ID": 255}' >/dev/null
  $ stop etcd && stat -c %a logs/audit && take
  600
  2 null put put open
  3 alice put put /a
  4 alice txn put /b
  4 alice txn delete open
  5 alice delete delete /a
  5 alice delete delete /b
  6 alice put put leased 00000000000000ff
  7 bob lease-revoke delete leased 00000000000000ff

A clean restart logs no change twice. Keys are escaped to fit on one line. A lease expiry is logged without a user.

  $ audited && ctl put $'a"\n' secret && ctl put $'\xff' secret
  $ put_briefly() { ctl put brief secret --lease "$(etcdctl lease grant 2 | cut -d' ' -f2)"; }
  $ eventually put_briefly && eventually grep -q expiry logs/audit
  $ stop etcd && cut -d, -f2- logs/audit && rm logs/audit
  "revision":8,"user":"alice","request":"put","event":"put","key":"a\"\n"}
  "revision":9,"user":"alice","request":"put","event":"put","key_base64":"/w=="}
  "revision":10,"user":"alice","request":"put","event":"put","key":"brief","lease":"*"} (glob)
  "revision":11,"user":null,"request":"lease-expiry","event":"delete","key":"brief","lease":"*"} (glob)

A change is logged only if it passes all filters.

  $ audited --audit-log-users alice,bob --audit-log-exclude-users bob \
  >   --audit-log-prefixes /a,/b --audit-log-exclude-prefixes /a/x
  $ for key in /a /a/x1 /b1 /c; do ctl put $key secret; done && ctl del / --prefix
  $ for user in bob root; do ETCDCTL_USER=$user:pw ctl put /a secret; done
  $ stop etcd && take
  12 alice put put /a
  14 alice put put /b1
  16 alice delete delete /a
  16 alice delete delete /b1

Changes made while the audit log was off are reported by a `gap` line. Filtered changes cause no such line.

  $ serve && ctl put a 1 && ctl put a 2 && stop etcd
  $ audited && eventually grep -q gap logs/audit && take
  gap 19 20 start

A full disk stops no request and loses no line, even if half a line fits.

  $ fill() { ! cat /dev/zero >logs/filler 2>/dev/null; }
  $ ctl put before 1 && eventually grep -q before logs/audit && fill
  $ ctl put "$(printf %070000d 0)" 1 && eventually grep -q 'cannot write the audit log' etcd.log && ctl put during 1
  $ rm logs/filler && eventually grep -q during logs/audit && stop etcd && take | cut -c-23
  21 alice put put before
  22 alice put put 000000
  23 alice put put during

A crash loses the audit lines that are not written yet. If the database already has their changes, the restart logs a
`gap` line. The test saves a snapshot to force a database commit.
After a partly written line, the next entry starts on a new line.

  $ audited && fill && ctl put lost 1 && ctl snapshot save saved.db 2>/dev/null && crash etcd
  $ rm logs/filler && printf '{"ts' >>logs/audit
  $ audited && stop etcd && cat logs/audit
  {"ts
  {"ts":"????-??-??T??:??:??.??????Z","event":"gap","first":24,"last":24,"reason":"start"} (glob)

A full file is rotated.

  $ truncate -s 1M logs/audit && audited --audit-log-rotation-config-json '{"maxsize": 1}'
  $ ctl put a 3 && stop etcd && take && ls logs
  25 alice put put a
  audit-????-??-??T??-??-??.??? (glob)

A file that cannot be renamed, such as one that is mounted into a container, keeps growing.

  $ seq 200000 >mounted && mount --bind mounted mounted
  $ serve --audit-log-path mounted --audit-log-rotation-config-json '{"maxsize": 1}'
  $ for key in first second; do ctl put $key 1 && eventually grep -q $key mounted; done
  $ stop etcd && grep -c 'cannot rotate the audit log' etcd.log
  1

A failed start tries to write its records too. Here, the port is taken, and a full disk holds up a `gap` line.

  $ serve && ctl put a 4 && stop etcd && fill
  $ port=(--listen-client-urls "$(url 1)" --advertise-client-urls "$(url 1)")
  $ start other etcd --data-dir other.etcd --listen-peer-urls "$(url 1 2381)" "${port[@]}" && ready other
  $ etcd --audit-log-path logs/audit "${port[@]}" 2>&1 | grep -oE 'cannot complete the audit|Address already in use'
  cannot complete the audit
  Address already in use
  [1]
  $ stop other && rm logs/filler logs/audit

Wrong settings prevent the start.

  $ etcd --audit-log-path stdout
  detcd: --audit-log-path must name a file, not the stream "stdout"
  [1]
  $ etcd --audit-log-users alice
  detcd: --audit-log-users needs --audit-log-path
  [1]
  $ etcd --audit-log-path missing/audit 2>&1 | jq -r .msg
  --audit-log-path: missing/audit: No such file or directory (os error 2)
  [1]

Each member logs the changes that came through any member. A member that receives a snapshot logs a gap.
The leader purges its log in batches of 64 entries, so fewer writes would cause no snapshot.

  $ unset ETCDCTL_USER
  $ join() { member $1 --audit-log-path m$1.audit --snapshot-count 5 --snapshot-catchup-entries 1; }
  $ join 1 && join 2 && ready m1 m2
  $ put_through() { curl -sSf "$(url $1)/v3/kv/put" -d "{\"key\": \"$2\"}" >/dev/null; }
  $ for key in {1001..1100}; do eventually put_through $((key % 2 + 1)) $key; done
  $ join 3 && eventually grep gap m3.audit
  {"ts":"*","event":"gap","first":2,"last":*,"reason":"snapshot"} (glob)
  $ keys() { jq ".key // .key_base64" m$1.audit | sort -u | wc -l; }
  $ eventually prints 100 keys 1 && eventually prints 100 keys 2
