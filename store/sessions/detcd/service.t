A service with a unit file and an environment file (contracts S62 to S64, S71).

  $ mkdir -p opt/etcd/{etcd,config} var/lib
  $ cp "$(command -v etcd)" "$(command -v etcdctl)" opt/etcd/etcd/
  $ export PATH=$PWD/opt/etcd/etcd:$PATH
  $ cat >opt/etcd/config/etcd.conf <<END
  > ETCD_NAME=$(hostname -s)
  > ETCD_DATA_DIR=$PWD/var/lib/etcd
  > END
  $ cat >etcd.service <<END
  > [Unit]
  > After=network.target
  > [Service]
  > User=root
  > Type=notify
  > EnvironmentFile=$PWD/opt/etcd/config/etcd.conf
  > ExecStart=$PWD/opt/etcd/etcd/etcd
  > Restart=on-failure
  > RestartSec=10s
  > LimitNOFILE=40000
  > [Install]
  > WantedBy=multi-user.target
  > END
  $ start_unit() { start etcd python "$CLIENTS/python/start_unit.py" etcd.service; }
  $ start_unit && eventually grep -x active etcd.log
  active
  $ curl -s localhost:2379/health | jq -r .health
  true
  $ etcdctl member list | grep -c ", $(hostname -s), "
  1
  $ stat -c %A var/lib/etcd
  drwx------
  $ etcdctl put a 1 && etcdctl put b 2 && etcdctl put a 3
  OK
  OK
  OK
  $ keys() { etcdctl get '' --prefix -w json | jq -c .kvs; }
  $ keys >saved

The backup script runs as from cron, without a terminal and with few variables (contract S41).

  $ cat >backup_etcd.sh <<'END'
  > DATE=$(date +%F_%H-%M-%S)
  > NODE="1"
  > etcdctl snapshot save etcd-${NODE}_${DATE}.bak
  > END
  $ env -i PATH="$PATH" setsid --wait sh backup_etcd.sh </dev/null 2>/dev/null
  Snapshot saved at etcd-1_????-??-??_??-??-??.bak (glob)
  Server version 3.7.0

Save, stop, move the data away, restore and start (contracts S33 to S38, S40).

  $ etcdctl snapshot save etcd-1.bak 2>/dev/null
  Snapshot saved at etcd-1.bak
  Server version 3.7.0
  $ etcdctl del a
  1
  $ stop etcd && tail -1 etcd.log
  inactive
  $ etcdctl snapshot restore etcd-1.bak --data-dir=var/lib/etcd 2>&1 | tail -1
  Error: data-dir "var/lib/etcd" not empty or could not be read
  [1]
  $ mv var/lib/etcd old
  $ ETCDCTL_API=3 etcdctl snapshot restore etcd-1.bak --data-dir=var/lib/etcd >restore.log 2>&1
  $ start_unit && eventually grep -x active etcd.log
  active
  $ keys | diff saved -

A member of a cluster is not ready before it has a quorum (contract K42).

  $ stop etcd
  $ sed -i "s|^ExecStart=.*|$(as_member 1 echo '&')|" etcd.service && : >opt/etcd/config/etcd.conf
  $ start_unit && eventually grep -q 'starting an etcd server' etcd.log
  $ sleep 3 && ! grep -x active etcd.log
  $ member 2 && eventually grep -x active etcd.log
  active

After a restart, the member also reports readiness only once it has a quorum.

  $ crash m2 && stop etcd
  $ start_unit && eventually grep -q 'starting an etcd server' etcd.log
  $ sleep 3 && ! grep -x active etcd.log
  $ member 2 && eventually grep -x active etcd.log
  active
