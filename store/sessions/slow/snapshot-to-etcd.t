etcd restores a large snapshot of detcd and works on it.

Most values are small. Others are empty, about as large as a page, or many pages long.

  $ export ETCD_MAX_TXN_OPS=1000
  $ write() {
  >   seq $2 $3 $4 | jq -cn --arg fill $1 '
  >     def size: if . % 5000 == 1 then 300000 elif . % 499 == 0 then 20000 elif . % 29 == 0 then 3900 + . % 300 else . % 200 end;
  >     [inputs | {request_put: {key: "/k/\(.)" | @base64, value: ($fill * size // "") | @base64}}] |
  >     range(0; length; 500) as $first | {success: .[$first:$first + 500]}' | split -l1 --filter='curl -s localhost:2379/v3/kv/txn -d @-' |
  >     jq -es 'length > 0 and all(.succeeded)' >/dev/null
  > }
  $ content() { etcdctl get /k/ --prefix -w json "$@" | jq -c '.count, .kvs[]'; }
  $ revision() { etcdctl get none -w json | jq .header.revision; }
  $ start detcd etcd && ready detcd
  $ write a 1 1 20000 && old=$(revision) && write b 1 7 20000
  $ etcdctl del /k/12 --prefix && write c 12000 10 12999
  1111
  $ content --rev=$old >old && content >saved && head -qn1 old saved
  20000
  18989

The second snapshot is for etcd 3.6, as docs/start/move-from-etcd.md describes.

  $ storage_version() { etcdctl endpoint status -w json | jq -r '.[0].Status.storageVersion'; }
  $ quietly() { "$@" >output 2>&1 || { cat output && false; }; }
  $ eventually prints 3.7.0 storage_version && quietly etcdctl snapshot save etcd-3.7.4.db
  $ quietly etcdctl downgrade enable 3.6
  $ eventually prints 3.6.0 storage_version && quietly etcdctl snapshot save etcd-3.6.14.db

detcd makes the same changes as etcd will, and so provides the expected result.

  $ change() { write d 2 5 25000 && quietly etcdctl del /k/3 --prefix && quietly etcdctl compact --physical $(revision); }
  $ change && content >changed && stop detcd

`snapshot status` runs bbolt's consistency check. It also checks the file after etcd has written to it.

  $ try() {
  >   local etcd=$RELEASES/$1/etcd
  >   "${etcd}utl" snapshot status $1.db -w json | jq -c '{revision, totalKey, version}' &&
  >     quietly "${etcd}utl" snapshot restore $1.db --data-dir $1 &&
  >     start etcd "$etcd" --data-dir $1 && ready etcd &&
  >     content --rev=$old | cmp - old && content | cmp - saved &&
  >     change && stop etcd && quietly "${etcd}utl" snapshot status $1/member/snap/db &&
  >     start etcd "$etcd" --data-dir $1 && ready etcd &&
  >     quietly etcdctl defrag && content | cmp - changed && stop etcd
  > }
  $ try etcd-3.7.4
  {"revision":49,"totalKey":18989,"version":"3.7.0"}
  $ try etcd-3.6.14
  {"revision":49,"totalKey":18989,"version":"3.6.0"}
