Each member loses another value. The members repair each other while they serve.

  $ cluster
  $ at() { eventually etcdctl --endpoints "$(url $1)" "${@:2}"; }
  $ for n in 1 2 3; do openssl rand -hex 3000 >value-$n && at 1 put key-$n "$(cat value-$n)"; done | uniq
  OK
  $ damage() { python - "$@" <<'END'
  > import pathlib, sys
  > value = pathlib.Path(sys.argv[1]).read_bytes()
  > for name in sys.argv[2:]:
  >     with open(name, "r+b") as file:
  >         content = file.read()
  >         at = max(content.find(value[start : start + 16]) for start in range(0, 600, 16))
  >         if at >= 0:
  >             file.seek(at)
  >             file.write(b"damaged!")
  >             sys.exit(0)
  > sys.exit(1)
  > END
  > }
  $ damage_block() { damage value-$2 m$1.etcd/member/state-*.seg; }
  $ for n in 1 2 3; do eventually damage_block $n $n; done
  $ for n in 1 2 3; do at $n get key-$n --print-value-only | cmp - value-$n; done
  $ for n in 1 2 3; do curl -s "$(url $n)/metrics" | grep ^detcd_repaired; done | uniq
  detcd_repaired_blocks_total 1
  $ reports_repair() { { etcdctl --endpoints "$(url 1)" doctor || true; } | grep -o 'm1 has repaired.*'; }
  $ eventually reports_repair
  m1 has repaired damaged blocks: 1 since its start

A member with a damaged log waits for a quorum, and changes nothing until then.

  $ stop m2 m3 && damage value-1 m3.etcd/member/wal-* && ls m3.etcd/member >before
  $ member 3 && eventually grep -q 'needs a quorum of the other members; start the other members' m3.log
  $ ls m3.etcd/member | diff - before
  $ { etcdctl --endpoints "$(url 1)" doctor || true; } | grep -c Self-repair
  1
  $ member 2 && healthy && at 3 get key-1 --print-value-only | cmp - value-1
  $ grep -l 'damaged!' m3.etcd/member/wal-*
  m3.etcd/member/wal-*.damaged-1 (glob)

The others have compacted a damaged value. The member restarts by itself, and copies the whole state.

  $ openssl rand -hex 3000 >value-4 && at 1 put old "$(cat value-4)" >/dev/null
  $ eventually damage_block 3 4 && kill -STOP ${pids[m3]}
  $ at 1 compact --physical "$(at 1 put old new -w json | jq .header.revision)" >/dev/null
  $ is_freed() { at $1 defrag >/dev/null && cat m$1.etcd/member/*.seg >copy && ! damage value-4 copy; }
  $ eventually is_freed 1 && eventually is_freed 2 && kill -CONT ${pids[m3]}
  $ eventually test -e m3.etcd/member/state.redb.damaged-2 && at 3 get old --print-value-only
  new
  $ grep -c 'restarting to repair the member' m3.log
  1

Without self-repair, a member with an empty disk stops.

  $ stop m3 && rm -r m3.etcd && member 3 --self-repair=false
  $ wait ${pids[m3]} || grep -c 'has already been bootstrapped' m3.log
  1

The leader sends its state only to a certificate for the member's URL, and only with its own self-repair on.

  $ crash m1 m2 && rm -r m?.etcd && authority ca && certificate ca own && certificate ca stranger IP:127.0.0.1
  $ export SCHEME=https ETCDCTL_CACERT=ca.crt
  $ with() { echo --cert-file own.crt --key-file own.key --peer-{cert-file=$1.crt,key-file=$1.key,trusted-ca-file=ca.crt}; }
  $ is_refused() { eventually grep -q 'the leader does not repair this member' m3.log && crash m3 && ls m3.etcd/member; }
  $ cluster $(with own) && at 1 put secret kept && stop m3 && rm -r m3.etcd
  OK
  $ member 3 $(with stranger) && eventually grep -q BadCertificate m3.log && is_refused
  lock
  $ crash m1 m2 && for n in 1 2; do member $n $(with own) --self-repair=false; done && ready m1 m2
  $ member 3 $(with own) && is_refused
  lock
  $ crash m1 m2 && cluster $(with own) && at 3 get secret --print-value-only
  kept
