The archive that store/packaging/build writes has the layout of etcd's archive (contract S46).

  $ repository=$CLIENTS/../.. && dist=$repository/target/dist
  $ (cd "$dist" && sha256sum --check SHA256SUMS)
  detcd-v*-linux-*.tar.gz: OK (glob)
  detcd_*.deb: OK (glob)
  detcd_faults-*-py3-none-manylinux*.musllinux*.whl: OK (glob)
  $ mkdir empty && tar -xzf "$dist"/*.tar.gz --strip-components=1 && mv etcd etcdctl etcdutl README.md empty/
  $ ls monitoring
  alerts.yaml
  dashboard.json

The programs need no library (contract S93).

  $ for program in etcd etcdctl etcdutl; do chroot empty /$program --version | tail -1; done
  detcd \d+\.\d+\.\d+ \(commit [0-9a-f]{9,}\) (re)
  detcdctl \d+\.\d+\.\d+ \(commit [0-9a-f]{9,}\) (re)
  detcdutl \d+\.\d+\.\d+ \(commit [0-9a-f]{9,}\) (re)
  $ chroot empty /etcd --version | head -1
  etcd Version: 3.7.* (glob)

The image has the programs in /usr/local/bin, and keeps its data in /var/lib/etcd (contract U22).
A container runtime would provide /etc/hosts and the devices.

  $ buildah --root "$PWD/images" --runroot "$PWD/run" --storage-driver vfs build --quiet --isolation chroot \
  >   --output image -f "$repository/store/packaging/Containerfile" "$dist" >build.log 2>&1 || cat build.log
  $ mkdir -p image/{etc,dev} && echo '127.0.0.1 localhost' >image/etc/hosts
  $ for device in /dev/{u,}random; do touch image$device && mount --bind $device image$device; done
  $ start etcd chroot image /usr/local/bin/etcd --data-dir=/var/lib/etcd && ready etcd
  $ chroot image /usr/local/bin/etcdctl --endpoints=localhost:2379 put a 1
  OK
  $ ls image/var/lib/etcd
  member

The image also has detcd-faults, which needs no shell to serve a cluster.

  $ start faults env -u TMPDIR chroot image /usr/local/bin/detcd-faults serve
  $ eventually grep -q '^# Ready' faults.log
  $ (. ./faults.log && chroot image /usr/local/bin/etcdctl put a 1)
  OK
