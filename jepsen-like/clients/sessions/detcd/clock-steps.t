A test of real processes steps the wall clock of one member, and the cluster stays correct.

  $ cat >faults.txt <<EOF
  > at 1s step-clock 1 by -604800s for 8s
  > at 4s kill 1 for 1s
  > EOF
  $ server=$(realpath "$(command -v etcd)")
  $ "${server%/*}/jepsen-like" run --server "$server" --for 12s --faults faults.txt --report-dir report | tail -n 1
  pass: * requests; report/index.html (glob)

The member restarted during the step, so its log has lines from a week ago. The other members kept the true time.

  $ is_old='select(.ts[:19] + "Z" | fromdate < now - 6 * 86400) | input_filename'
  $ jq --raw-output "$is_old" report/member-?.log | sort --unique
  report/member-1.log
