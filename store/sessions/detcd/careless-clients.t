A full prefix refuses only its own growth.

  $ printf 'memory-budget-bytes: 33554432\nclient-limits:\n  - prefix=/team/ keys=2 bytes=100\n' >settings.yml
  $ start etcd etcd --config-file settings.yml && ready etcd
  $ try() { etcdctl "$@" 2>&1 | tail -n 1 | sed 's/.*etcdserver: //' || true; }
  $ for key in /team/a /team/b /team/c /team/a /other; do try put $key value; done
  OK
  OK
  prefix=/team/ is limited to 2 keys; delete keys, or raise --client-limits
  OK
  OK
  $ try put /team/a "$(printf %0100d 0)"
  prefix=/team/ is limited to 100 bytes; delete keys, or raise --client-limits
  $ try lock /team/lock true
  prefix=/team/ is limited to * (glob)

The tools name the client.

  $ etcdctl doctor | grep -o 'default slows 127.0.0.1:[0-9]* (limit)'
  default slows 127.0.0.1:* (limit) (glob)
  $ etcdctl top -n 1 | grep -o 'default: slows 127.0.0.1:[0-9]* (limit)'
  default: slows 127.0.0.1:* (limit) (glob)

A range of any size arrives, also through the gateway, sorted by value, or several times in a transaction.

  $ head -c 750000 /dev/urandom | base64 -w 0 >value
  $ for key in $(seq 40); do etcdctl put /large/$key <value; done | uniq
  OK
  $ etcdctl get /large/ --prefix --print-value-only | uniq -c | awk "{ print \$1, length(\$2) }"
  40 1000000
  $ curl -sSf 127.0.0.1:2379/v3/kv/range -d '{"key": "L2xhcmdlLw==", "range_end": "L2xhcmdlMA=="}' |
  >   jq -c '[.count, (.kvs | length), ([.kvs[].value | length] | unique)]'
  ["40",40,[1333336]]
  $ etcdctl get /large/ --prefix --sort-by VALUE --print-value-only | wc -c
  40000040
  $ printf '\nget /large/ --prefix\nput /other value\nget /large/ --prefix\n\n\n' | etcdctl txn | grep -c ^/large/
  80
  $ stop etcd

A user's rate leaves other users alone. A restarted member counts the existing bytes.

  $ start etcd etcd --bcrypt-cost 4 --client-limits 'user=ann rate=0,user=bob keys=3,prefix=/large/ bytes=40500000' && ready etcd
  $ try put /large/more <value && try put /large/more small
  prefix=/large/ is limited to 40500000 bytes; delete keys, or raise --client-limits
  OK
  $ for user in root ann; do etcdctl user add $user:pw && etcdctl user grant-role $user root; done >/dev/null
  $ etcdctl auth enable >/dev/null
  $ try --user ann:pw get /other && try --user root:pw get /other
  user=ann is limited to 0 requests per second; slow down, or raise --client-limits
  value
  $ curl -s 127.0.0.1:2379/metrics | grep -o 'client="user.*}'
  client="user ann",reason="limit"}

A user's keys are those that the user may write.

  $ root() { etcdctl --user root:pw "$@" >/dev/null; }
  $ root user add bob:pw && root role add staff && root user grant-role bob staff
  $ for prefix in /team/ /bob/; do root role grant-permission staff --prefix write $prefix; done
  $ for key in /bob/1 /bob/2; do try --user bob:pw put $key value; done
  OK
  user=bob is limited to 3 keys; delete keys, or raise --client-limits
  $ root role revoke-permission staff --prefix /team/ && try --user bob:pw put /bob/2 value
  OK
  $ stop etcd

An undo fits into the limits of its prefix.

  $ start etcd etcd --data-dir undone --client-limits 'prefix=/app/ keys=2 rate=1' && ready etcd
  $ start job etcd backup save backups --every 1h --changes && eventually grep -q 'storing the changes' job.log
  $ for change in 'put /app/'{a,b}' good' 'del /app/ --prefix' 'put /app/'{x,y}' bad'; do eventually etcdctl $change; done >/dev/null
  $ is_stored() { ls backups/*.changes | grep -q '_0*6_'; }
  $ eventually is_stored && etcd backup undo backups --prefix /app/ --since 3 --yes | tail -n 1
  set 4 keys back to revision 3
  $ eventually etcdctl get /app/ --prefix | xargs
  /app/a good /app/b good
  $ etcd backup undo backups --prefix /app/ --since 4 --yes | tail -n 1 && stop job etcd
  set 2 keys back to revision 4
