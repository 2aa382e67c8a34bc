Members get new peer URLs under load, as docs/operate/members.md#change-a-peer-url describes.

  $ cluster && start_writes
  $ peer=(unused $(url 1 2380) $(url 2 2380) $(url 3 2380))
  $ start_with_new_flags() {
  >   start m$1 etcd --name m$1 --data-dir m$1.etcd --listen-client-urls $(url $1) --advertise-client-urls $(url $1) \
  >     --listen-peer-urls ${peer[$1]} --initial-advertise-peer-urls ${peer[$1]} \
  >     --initial-cluster m1=${peer[1]},m2=${peer[2]},m3=${peer[3]} --initial-cluster-state existing
  > }
  $ move() {
  >   peer[$1]=http://127.0.1.$1:2390
  >   eventually etcdctl member update $(member_id m$1) --peer-urls ${peer[$1]} && writes_continue
  >   stop m$1 && start_with_new_flags $1
  >   eventually etcdctl endpoint health --cluster >/dev/null && writes_continue
  > }
  $ lead() { eventually etcdctl --endpoints $(endpoints) move-leader $(member_id m$1) >/dev/null; }

A follower moves, then the leader.

  $ lead 1 && move 2
  Member * updated in cluster * (glob)
  $ lead 1 && move 1
  Member * updated in cluster * (glob)
  $ eventually etcdctl member list | cut -d, -f3,4 | sort
   m1, http://127.0.1.1:2390
   m2, http://127.0.1.2:2390
   m3, http://127.0.0.3:2380

The moved members are a quorum by themselves.

  $ stop m3 && writes_continue

With the new flags, a member repairs a lost disk, whether it has moved or not.

  $ rm -r m3.etcd && start_with_new_flags 3 && healthy
  $ stop m2 && rm -r m2.etcd && start_with_new_flags 2 && healthy
  $ no_write_is_lost
