Backups in a bucket of the S3 server moto, over TLS.

  $ export AWS_ENDPOINT_URL=https://127.0.0.1:9000 AWS_ACCESS_KEY_ID=dummy AWS_SECRET_ACCESS_KEY=dummy
  $ authority ca && certificate ca s3
  $ start s3 moto_server -H 127.0.0.1 -p 9000 -c s3.crt -k s3.key
  $ s3() {
  >   curl -sSf --cacert ca.crt --aws-sigv4 aws:amz:us-east-1:s3 --user dummy:dummy \
  >     -H 'Content-Type: application/octet-stream' "$AWS_ENDPOINT_URL/$1" "${@:2}"
  > }
  $ mkdir scratch && backup() { TMPDIR=scratch etcd backup "$@" --s3-cacert ca.crt; }
  $ start etcd etcd && ready etcd && PATIENCE=300 eventually s3 bucket -X PUT >/dev/null
  $ etcdctl put a 1 && backup save s3://bucket/prod/
  OK
  saved and verified etcd_????-??-??_??-??-??.bak, revision 2 (glob)
  $ backup save s3://bucket/prod/nested >/dev/null

A large backup is uploaded in parts. Retention does not reach into other prefixes.

  $ head -c 1050000 /dev/urandom | base64 -w0 >value
  $ for key in {1..7}; do etcdctl put $key <value; done >/dev/null
  $ backup save s3://bucket/prod --keep 1
  saved and verified *, revision 9 (glob)
  removed etcd_*.bak (glob)
  $ grep -o 'partNumber=[0-9]*' s3.log
  partNumber=1
  partNumber=2
  $ for prefix in '' prod prod/nested; do backup list s3://bucket/$prefix | wc -l; done
  0
  1
  1

Foreign keys disturb no listing. A snapshot replaces no object: it takes the next free name.

  $ for key in /x ../x tab%09; do s3 "bucket/shared/$key" --path-as-is -X PUT -d foreign; done >/dev/null
  $ for name in $(seq 6 | xargs -I{} date -u -d '{} seconds' +etcd_%F_%H-%M-%S.bak); do
  >   s3 bucket/shared/$name -X PUT -d taken
  > done >/dev/null
  $ backup list s3://bucket/shared >listed && backup save s3://bucket/shared
  saved and verified *, revision 9 (glob)
  $ backup list s3://bucket/shared | comm -3 listed - | wc -l
  1

A restore skips a damaged object.

  $ s3 bucket/prod/etcd_2999-01-01_00-00-00.bak -X PUT -d damage >/dev/null
  $ backup restore s3://bucket/prod --data-dir restored 2>&1 | grep -v '{'
  detcd: skipping the damaged etcd_2999-01-01_00-00-00.bak: its SHA-256 hash is missing or wrong
  restored *, revision 9 (glob)
  $ stop etcd && start etcd etcd --data-dir restored && ready etcd
  $ etcdctl get 7 --print-value-only | tr -d '\n' | cmp - value
  $ stop etcd && start etcd etcd --data-dir empty && ready etcd

Changes are stored in the bucket too, and are removed with their snapshot.

  $ start job etcd backup save s3://bucket/live --every 36500d --changes --s3-cacert ca.crt
  $ stored() { backup list s3://bucket/live | grep "revisions 1 to $1"; }
  $ eventually stored 1 && etcdctl put a 1 && etcdctl put a 2 && eventually stored 3 && stop job
  etcd: revisions 1 to 1 can be restored
  OK
  OK
  etcd: revisions 1 to 3 can be restored
  $ backup undo s3://bucket/live --prefix a --since 2 --yes && etcdctl get a --print-value-only
  revert a
  set 1 key back to revision 2
  1
  $ backup save s3://bucket/live --keep 1 >/dev/null && s3 'bucket?prefix=live' | grep -o '<Key>[^<]*'
  <Key>live/etcd_*.bak (glob)

A backup that cannot be read back is discarded, and no older backup is removed for it. If a download fails, `restore`
stops instead of skipping the backup as damaged.

  $ backup list s3://bucket/prod >listed
  $ s3 'bucket?policy' -X PUT -d '{"Version": "2012-10-17", "Statement":
  >   [{"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::bucket/*"}]}' >/dev/null
  $ backup save s3://bucket/prod --keep 1
  detcd: cannot store * in s3://bucket/prod: reading it back failed: *403 Forbidden* (glob)
  [1]
  $ backup list s3://bucket/prod | diff listed -
  $ backup restore s3://bucket/prod --data-dir none
  detcd: cannot read etcd_2999-01-01_00-00-00.bak from s3://bucket/prod: *403 Forbidden* (glob)
  [1]

Errors name their cause, and no temporary file remains.

  $ backup save s3://missing
  detcd: cannot list s3://missing: *NoSuchBucket* (glob)
  [1]
  $ etcd backup list s3://bucket
  detcd: cannot list s3://bucket: invalid peer certificate: UnknownIssuer
  [1]
  $ stop s3 && backup save s3://bucket
  detcd: cannot list s3://bucket: Connection refused (os error 111)
  [1]
  $ ls -A scratch
