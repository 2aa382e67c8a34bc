After five minutes, only the given number of revisions before the current one is left (contract K17).

  $ start etcd etcd --auto-compaction-mode=revision --auto-compaction-retention=3 && ready etcd
  $ for revision in {2..10}; do etcdctl put key $revision; done | uniq
  OK
  $ PATIENCE=420 eventually grep -q 'compacted automatically' etcd.log
  $ etcdctl get key --rev=7 --print-value-only
  7
  $ etcdctl get key --rev=6
  Error: etcdserver: mvcc: required revision has been compacted
  [1]
