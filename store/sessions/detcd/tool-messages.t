Tests the messages in which detcdctl and detcdutl give more detail than etcd's tools.

  $ impatient get a 2>&1 | tail -2
  Cause: *127.0.0.1:2379*; --endpoints sets the addresses (glob)
  Error: context deadline exceeded
  [1]
  $ etcdctl set a 1
  Error: unknown command "set" for "etcdctl"; use put
  [1]

A warning omits the value of a misspelled variable (contract C2).

  $ start etcd etcd && ready etcd
  $ ETCDCTL_PASWORD=secret etcdctl put a 1
  Warning: unrecognized environment variable ETCDCTL_PASWORD
  OK

`--debug` logs each call to stderr, without passwords, keys or values (contract C1).

  $ etcdctl --debug --user name:secret get a >/dev/null
  Debug: http://127.0.0.1:2379/etcdserverpb.Auth/Authenticate: request of 14 bytes
  Debug: http://127.0.0.1:2379/etcdserverpb.Auth/Authenticate: status FailedPrecondition etcdserver: authentication is not enabled
  Debug: http://127.0.0.1:2379/etcdserverpb.KV/Range: request of 3 bytes
  Debug: http://127.0.0.1:2379/etcdserverpb.KV/Range: response of 44 bytes
  Debug: http://127.0.0.1:2379/etcdserverpb.KV/Range: status Ok

A watch names the compacted revision (contract C18).

  $ etcdctl compact 2 && etcdctl watch a --rev 1
  compacted revision 2
  watch was canceled (etcdserver: mvcc: required revision has been compacted)
  the history before revision 2 is compacted
  Error: watch is canceled by the server
  [5]

Transactions from editors on Windows (contract C16).

  $ printf '\xef\xbb\xbfvalue("a") = "1"\r\n\r\n\r\n\r\n' >saved.txt && etcdctl txn <saved.txt
  SUCCESS
  $ iconv -f UTF-8 -t UTF-16LE saved.txt | etcdctl txn
  Error: the transaction is in UTF-16; save it as UTF-8
  [3]

Only a terminal gets a progress bar (contract C35).

  $ script -qec 'etcdctl snapshot save s.db' /dev/null </dev/null | grep -c 'saving the snapshot: \[[#-]*\] [0-9]* %'
  1
  $ etcdctl snapshot save s.db >/dev/null

A restore lists the members of the new cluster (contracts C36, C52).

  $ etcdctl snapshot restore s.db --data-dir new 2>&1 | grep -v '^restor' | tr '\t' ' '
  Deprecated: use `detcdutl snapshot` instead.
  added member {"cluster-id": "cdf818194e3a8c32", *"added-peer-id": "8e9e05c52164694d", "added-peer-peer-urls": ["http://localhost:2380"], *} (glob)

A watch resumes on another endpoint (contract C18).

  $ start watch etcdctl watch a --rev 2 --endpoints=127.0.0.1:2379,127.0.0.2:2379 && eventually grep -qx 1 watch.log
  $ crash etcd && start etcd etcd --{listen,advertise}-client-urls=http://127.0.0.2:2379 && ready etcd
  $ etcdctl --endpoints=127.0.0.2:2379 put a 2 >/dev/null && eventually grep -qx 2 watch.log && grep -x '[0-9]' watch.log
  1
  2

An unwritable stderr changes neither the work nor the exit code.

  $ etcdutl snapshot restore s.db --data-dir quiet 2>/dev/full && ls quiet
  member
  $ etcdctl compaction soon 2>/dev/full
  [1]
