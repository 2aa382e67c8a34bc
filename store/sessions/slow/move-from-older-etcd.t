detcd takes over clusters of older releases under load. One member stops cleanly, and two are killed.

  $ take_over() {
  >   mkdir $1 && cd $1
  >   SERVER=$RELEASES/$1/etcd cluster --snapshot-count=50 && start_load
  >   stop m1 && load_continues && crash m2 m3
  >   cluster --snapshot-count=50 && load_continues
  >   stop writer && nothing_is_lost
  >   eventually prints 3.7.0 cluster_version
  >   crash watcher m1 m2 m3 && cd ..
  > }
  $ cluster_version() { curl -sf "$(url 1)/version" | jq -r .etcdcluster; }
  $ take_over etcd-3.5.1
  $ take_over etcd-3.6.14
