One member is restored with a wrong value that has valid checksums. No check is turned on.

  $ cp "$SESSIONS/../common/bolt/tests/etcd-3.6.14.db" 1.db && cp 1.db 2.db
  $ LC_ALL=C sed s/v161v161/v161v16x/ 1.db >3.db
  $ for n in 1 2 3; do as_member $n etcdutl snapshot restore $n.db --skip-hash-check >/dev/null 2>&1; done
  $ hashes() { etcdctl --endpoints "$(endpoints)" endpoint hashkv -w json | jq -c 'group_by(.HashKV.hash) | map(length) | sort'; }

One intact member is no majority, so both members stop serving.

  $ member 3 && member 1
  $ for n in 1 3; do eventually grep -q 'the member is fenced' m$n.log; done
  $ curl -s "$(url 3)/v3/kv/range" -d '{"key": "YQ==", "serializable": true}' | jq -r .message
  the member is fenced: its data differs from another member's
  $ curl -s -o /dev/null -w '%{http_code}\n' "$(url 3)/health"
  503
  $ etcdctl --endpoints "$(url 1),$(url 3)" doctor | tr -s ' \n' ' ' | grep -o 'is fenced: m. has other data' | sort
  is fenced: m1 has other data
  is fenced: m3 has other data
  [1]

Both intact members run. The wrong member then repairs itself and keeps its files, and the cluster accepts writes.

  $ member 2 && eventually prints '[3]' hashes
  $ ls m?.etcd/member/state.redb.*
  m3.etcd/member/state.redb.diverged-1
  $ eventually etcdctl --endpoints "$(url 3)" put key value
  OK
