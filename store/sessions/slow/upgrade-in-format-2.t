Commit 8dd06cf3 has data format 2 and repairs members, but knows no generations and no fingerprints.
Its cluster is upgraded under load, one member at a time. Both versions lead, send snapshots, and repair each other.

  $ old=$RELEASES/detcd-8dd06cf3/etcd && short_log="--snapshot-count=10 --snapshot-catchup-entries=1"
  $ comes_back() { load_continues && member $1 $short_log && healthy; }
  $ leads() { eventually etcdctl --endpoints "$(endpoints)" move-leader $(member_id m$1) >/dev/null && load_continues; }
  $ loses_disk() { crash m$1 && rm -r m$1.etcd && comes_back $1; }
  $ SERVER=$old cluster $short_log && start_load
  $ stop m1 && comes_back 1

While one member is old, an upgraded member can go back as it is.

  $ crash m1 && SERVER=$old comes_back 1
  $ stop m1 && comes_back 1
  $ leads 2 && loses_disk 1
  $ leads 1 && SERVER=$old loses_disk 2
  $ stop m2 && comes_back 2
  $ leads 2 && SERVER=$old loses_disk 3

With a conversion, a member can go back, also after a repair has raised its generation, and after all members were new.

  $ goes_back() { etcdutl migrate --data-dir m$1.etcd --data-format 2 2>/dev/null && SERVER=$old comes_back $1; }
  $ leads 1 && loses_disk 2
  $ crash m2 && goes_back 2 && leads 2
  $ for n in 2 3; do stop m$n && comes_back $n; done
  $ leads 3 && loses_disk 1

Without the conversion, the earlier release refuses the directory, and leaves it usable.

  $ stop m1 && { timeout 20 $old --name m1 2>/dev/null; echo $?; } && comes_back 1
  1
  $ for n in 1 2 3; do stop m$n && goes_back $n && leads $n; done
  $ loses_disk 1
  $ for n in 2 3; do stop m$n && comes_back $n && leads $n; done

No write is lost, and no member has seen a reason for a fence or an alarm.

  $ stop writer && nothing_is_lost
  $ etcdctl --endpoints "$(endpoints)" alarm list
  $ grep -h 'is fenced' m?.log
  [1]
