Three hosts with a configuration file that has keys of old releases, and an empty data directory (contracts S94 to S98).

  $ hosts=([1]=10.126.1.1 [2]=10.136.1.1 [3]=10.136.1.2)
  $ for n in 1 2 3; do
  >   ip address add ${hosts[n]} dev lo
  >   mkdir -p host$n/{conf.d,var/lib/etcd} && chmod 700 host$n/var/lib/etcd
  >   sed "/-urls:/ s/10.126.1.1/${hosts[n]}/" "$FILES/etcd.yaml" >host$n/conf.d/etcd.yaml
  > done

The member refuses to start, because the file's `name` is not in its `initial-cluster`.

  $ env -C host1 etcd --config-file conf.d/etcd.yaml 2>refusal
  [1]
  $ tr -d '\\' <refusal | grep -om1 "couldn't find local name .* in the initial cluster configuration"
  couldn't find local name "yd-ops-etcd-node1" in the initial cluster configuration

With the right names, the cluster forms.

  $ for n in 1 2 3; do
  >   sed -i "s/^name: .*/name: etcd-node$n/" host$n/conf.d/etcd.yaml
  >   start host$n env -C host$n etcd --config-file conf.d/etcd.yaml
  > done
  $ ready host1 host2 host3
  $ eventually etcdctl --endpoints=10.126.1.1:2379 member list | cut -d' ' -f2- | sort
  started, etcd-node1, http://10.126.1.1:2380, http://10.126.1.1:2379, false
  started, etcd-node2, http://10.136.1.1:2380, http://10.136.1.1:2379, false
  started, etcd-node3, http://10.136.1.2:2380, http://10.136.1.2:2379, false
  $ echo host?/var/lib/etcd/*
  host1/var/lib/etcd/member host2/var/lib/etcd/member host3/var/lib/etcd/member
