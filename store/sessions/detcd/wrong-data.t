One member has a wrong value with valid checksums. As under kubeadm, only the check at the start is on.

  $ cp "$SESSIONS/../bolt/tests/etcd-3.6.14.db" 1.db && cp 1.db 2.db
  $ LC_ALL=C sed s/v161v161/v161v16x/ 1.db >3.db
  $ for n in 1 2 3; do as_member $n etcdutl snapshot restore $n.db --skip-hash-check >/dev/null 2>&1; done
  $ hashes() { etcdctl --endpoints "$(endpoints)" endpoint hashkv -w json | jq -c 'group_by(.HashKV.hash) | map(length) | sort'; }
  $ cluster && eventually prints '[1,2]' hashes && stop m1 m2 m3

The wrong member starts first, so its own check finds nothing. One intact member is no majority, and exits.

  $ check=--feature-gates=InitialCorruptCheck=true
  $ member 3 $check && eventually grep -q 'no other member has data to compare with' m3.log
  $ member 1 $check && eventually grep -q 'found data inconsistency with peers' m1.log
  $ wait ${pids[m1]}
  [1]

Both intact members start. The wrong member then repairs itself, and the cluster accepts writes.

  $ member 1 $check && member 2 $check && eventually prints '[3]' hashes
  $ ls m?.etcd/member/state.redb.damaged-*
  m3.etcd/member/state.redb.damaged-1
  $ eventually etcdctl --endpoints "$(url 3)" put key value
  OK
