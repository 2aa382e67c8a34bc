A test of real processes steps the wall clock of a running member, and the cluster stays correct.

  $ cat >faults.txt <<EOF
  > at 1s step-clock 1 by -604800s for 9s
  > at 5s terminate 1 for 1s
  > at 26s terminate 1 for 1s
  > EOF
  $ server=$(realpath "$(command -v etcd)")
  $ "${server%/*}/jepsen-like" run --server "$server" --for 30s --faults faults.txt --report-dir report | tail -n 1
  pass: * requests; report/index.html (glob)

The member logged the first signal a week ago. It logged the second after the step, at the true time.

  $ age='(now - (.ts[:19] + "Z" | fromdate)) / 86400 | round'
  $ jq "select(.msg | test(\"received signal\")) | $age" report/member-1.log
  7
  0

The other members kept the true time.

  $ jq "$age" report/member-[23].log | sort --unique
  0
