A copy of a member starts at another address while the member runs. The copy stops, and the member goes on.

  $ cluster && stop m3 && cp -r m3.etcd copy.etcd && member 3 && healthy
  $ start copy etcd --name m3 --data-dir copy.etcd --listen-peer-urls "$(url 4 2380)" \
  >   --listen-client-urls "$(url 4)" --advertise-client-urls "$(url 4)"
  $ eventually grep -q "reaches another process at this member's peer URL" copy.log
  $ wait ${pids[copy]}
  [1]
  $ healthy

The peer URL leads to a copy after the peers have reached the member, as when a pod moves. The earlier process stops.

  $ stop m3 && rm -r copy.etcd && cp -r m3.etcd copy.etcd
  $ forward() { start forwarder etcd gateway start --listen-addr 127.0.0.3:2380 --endpoints "127.0.0.$1:2380"; }
  $ behind_forwarder() {
  >   start $1 etcd --name m3 --data-dir $1.etcd --listen-peer-urls "$(url $2 2380)" \
  >     --listen-client-urls "$(url $2)" --advertise-client-urls "$(url $2)"
  > }
  $ forward 4 && behind_forwarder m3 4 && eventually etcdctl --endpoints "$(url 4)" put key value
  OK
  $ kill -STOP ${pids[m3]} && crash forwarder && forward 5 && behind_forwarder copy 5
  $ eventually etcdctl --endpoints "$(url 5)" get key --print-value-only
  value
  $ kill -CONT ${pids[m3]}
  $ eventually grep -q "reaches another process at this member's peer URL" m3.log
  $ wait ${pids[m3]}
  [1]
  $ eventually etcdctl --endpoints "$(url 5)" put key again
  OK
