SIGTERM ends a member whose fsyncs hang, and the member keeps all acknowledged writes.

  $ start etcd etcd && ready etcd
  $ etcdctl put before 1
  OK
  $ start strace strace -f -p "${pids[etcd]}" -e trace=fsync,fdatasync -e inject=fsync,fdatasync:delay_enter=1000s
  $ eventually grep -q attached strace.log
  $ ! impatient put during 1 2>/dev/null
  $ eventually grep -q 'sync(' strace.log
  $ kill "${pids[etcd]}"

strace keeps the thread in the delayed fsync from exiting, so check only that the main thread has exited.

  $ has_ended() { ! grep -q '^State:.[^Z]' "/proc/${pids[etcd]}/status"; }
  $ eventually has_ended
  $ { crash strace >/dev/null; wait "${pids[etcd]}"; } 2>/dev/null
  [143]
  $ start etcd etcd && ready etcd
  $ etcdctl get before --print-value-only
  1
