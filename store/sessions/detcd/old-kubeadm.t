The flags of older kubeadm releases, which etcd 3.7 has removed, still work (contract U21).

  $ start etcd etcd --experimental-initial-corrupt-check=true --experimental-watch-progress-notify-interval=1s
  $ ready etcd && start watch etcdctl watch key --progress-notify
  $ eventually grep -m1 progress watch.log
  progress notify: 1
