The Debian package, in a copy-on-write view of this machine's files (contract S19).
All changes to these files run in a chroot (`inside`), because a symbolic link could point to the real files.

  $ mkdir layers root && mount -t tmpfs none layers && mkdir layers/{upper,work} &&
  >   mount -t overlay -o lowerdir=/,upperdir=layers/upper,workdir=layers/work none root &&
  >   mount -t tmpfs none root/run && mount -t tmpfs none root/tmp && mount -t tmpfs none root/dev &&
  >   mount -t proc none root/proc && cp -a /dev/{null,random,urandom} root/dev/ || exit
  $ cp "$CLIENTS"/../../target/dist/detcd_*.deb root/tmp/detcd.deb && cp "$CLIENTS/python/start_unit.py" root/tmp/
  $ enter=(chroot root env -u TMPDIR -C /tmp PATH=/usr/sbin:/usr/bin:/sbin:/bin)
  $ inside() { "${enter[@]}" "$@"; }
  $ install_package() { inside dpkg --path-include='*' -i detcd.deb >dpkg.log 2>&1 || cat dpkg.log; }
  $ inside dpkg --force-depends --purge detcd etcd-server >dpkg.log 2>&1 && inside rm -rf /var/lib/etcd /etc/default/etcd

The package refuses to install while dpkg has the purge script of etcd-server, which deletes /var/lib/etcd.

  $ mkdir -p -m 755 old/DEBIAN && echo '#!/bin/sh' >old/DEBIAN/postrm && chmod 755 old/DEBIAN/postrm
  $ printf '%s: %s\n' Package etcd-server Version 1 Architecture all Maintainer none Description none >old/DEBIAN/control
  $ dpkg-deb --build old root/tmp/old.deb >dpkg.log && inside dpkg -i old.deb >dpkg.log
  $ for action in --remove --purge; do install_package | grep ^Cannot; inside dpkg $action etcd-server >dpkg.log; done
  Cannot install detcd: a later purge of etcd-server would delete its data in /var/lib/etcd.
  Cannot install detcd: a later purge of etcd-server would delete its data in /var/lib/etcd.
  $ install_package && grep systemctl dpkg.log
  Check /etc/default/etcd, then run: systemctl enable --now etcd
  $ inside stat -c '%A %U %G' /var/lib/etcd
  drwx------ etcd etcd
  $ inside systemd-analyze verify --man=no --recursive-errors=no etcd.service
  $ inside ls /usr/share/detcd/monitoring
  alerts.yaml
  dashboard.json

Manual pages and completion.

  $ manual() { inside man --warnings "$1" | sed 's/^ *//'; }
  $ manual etcd | grep -x -A1 -e --wal-dir
  --wal-dir
  Separate directory for the write-ahead log.
  $ manual etcdctl | grep -x -e 'detcdctl member add' -e '--endpoints strings' -e --learner
  --endpoints strings
  detcdctl member add
  --learner
  $ manual detcdutl | grep -x -e --skip-hash-check
  --skip-hash-check
  $ manual detcd-faults | grep -x 'detcd-faults serve'
  detcd-faults serve
  $ completed() (
  >   . root/usr/share/bash-completion/completions/$1
  >   COMP_WORDS=("$@") COMP_CWORD=2
  >   $(complete -p $1 | grep -o '_[a-z]*') $1 $3 $2 && echo "${COMPREPLY[@]}"
  > )
  $ completed etcdctl member pro && completed detcdutl snapshot re
  promote
  restore

The test tool needs no service.

  $ inside detcd-faults run --seeds 0 --faults none --tls --auth -- etcdctl put a b | tail -n 1 | cut -d, -f1
  pass: 1 passed

The service runs as its own user, with the settings in the environment file.

  $ start_service() {
  >   start etcd "${enter[@]}" python3 start_unit.py /usr/lib/systemd/system/etcd.service
  >   eventually grep -qx active etcd.log
  > }
  $ inside sh -c 'echo ETCD_NAME=packaged >>/etc/default/etcd' && start_service
  $ inside etcdctl member list | cut -d' ' -f3
  packaged,
  $ inside stat -c %U /var/lib/etcd/member
  etcd
  $ inside etcdctl put a saved
  OK

Save, stop, move the data away, restore and start (contracts S33 to S40). Without `chown`, the error names the
directory.

  $ inside etcdctl snapshot save etcd-1.bak
  Snapshot saved at etcd-1.bak
  Server version 3.7.0
  $ inside etcdctl put a later
  OK
  $ stop etcd && inside mv /var/lib/etcd/ /tmp/
  $ inside ETCDCTL_API=3 etcdctl snapshot restore etcd-1.bak --data-dir=/var/lib/etcd 2>restore.log
  $ inside setpriv --reuid etcd --regid etcd --clear-groups /usr/libexec/detcd/start 2>&1 | tail -1
  *cannot use the data directory /var/lib/etcd: *Permission denied* (glob)
  [1]
  $ inside chown -R etcd.etcd /var/lib/etcd/ 2>/dev/null
  $ start_service && inside etcdctl get a --print-value-only
  saved

The service finds data in the directory of Debian's etcd-server package (contract S138). It refuses to start if both
that directory and its own may hold data.

  $ stop etcd && inside install -d -m 700 -o etcd /var/lib/etcd/default
  $ inside timeout 1m /usr/libexec/detcd/start
  Both /var/lib/etcd and /var/lib/etcd/default may hold the data. Set ETCD_DATA_DIR in /etc/default/etcd.
  [1]
  $ inside mv /var/lib/etcd/{member,default}
  $ start_service && inside etcdctl get a --print-value-only
  saved

An upgrade keeps the settings, and a purge keeps the data.

  $ stop etcd && install_package && tail -1 root/etc/default/etcd
  ETCD_NAME=packaged
  $ inside dpkg --purge detcd >dpkg.log && test ! -e root/etc/default/etcd && ls root/var/lib/etcd/default
  member
