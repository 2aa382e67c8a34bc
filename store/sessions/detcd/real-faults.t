The faults of a test with real processes reach the members.

  $ server=$(realpath "$(command -v etcd)")
  $ jepsen() { "${server%/*}/jepsen-like" "$@" --server "$server" --faults faults.txt --report-dir report; }
  $ echo 'at 1s isolate 1 for 7s' >faults.txt
  $ jepsen run --for 10s | tail -n 1
  pass: * requests; report/index.html (glob)
  $ grep -q 'a member does not answer' report/member-?.log

A disk fault needs a restart. The kills avoid a graceful stop, which can outlast the fault.

  $ cat >faults.txt <<EOF
  > at 2s kill 2 for 1s
  > at 2s kill 3 for 1s
  > at 2s failing-disk 2 after 0 for 7s
  > at 2s full-disk 3 after 0 for 7s
  > EOF
  $ jepsen run --members 5 --for 10s | tail -n 1
  pass: * requests; report/index.html (glob)
  $ grep -l 'Input/output error' report/member-?.log
  report/member-2.log
  $ grep -il 'no space left on device' report/member-?.log
  report/member-3.log

A soak test fails if a member exceeds a limit.

  $ : >faults.txt
  $ jepsen soak --members 1 --for 10s --max-threads 1 >soak.log 2>&1
  [1]
  $ grep -o 'member 1, threads: [0-9]* is more than the limit of 1' report/index.html | sort --unique
  member 1, threads: * is more than the limit of 1 (glob)
