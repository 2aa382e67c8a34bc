One member moves from etcd to detcd before the others. `doctor` names the mix.

  $ SERVER=$RELEASES/etcd-3.7.4/etcd cluster
  $ stop m3 && etcdctl put missed 1 >/dev/null && member 3
  $ programs() { etcdctl doctor -w json | jq -r '.[] | select(.check == "programs").text' >programs; grep "$1" programs; }
  $ eventually programs mixed
  the cluster is mixed: etcd on m1, m2; detcd on m3

The members take over at different indexes, and still have the same hash.

  $ stop m1 m2 && member 1 && member 2 && healthy
  $ programs run
  all that answer run detcd
  $ agree() { [ "$(for n in 1 2 3; do curl -s "$(url $n)/v3/maintenance/hash" -d {} | jq -e .hash; done | uniq -c | grep -c ' 3 [0-9]')" = 1 ]; }
  $ eventually agree
