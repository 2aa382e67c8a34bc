The web console in Chromium, against three members with TLS and users (contracts S123, S125).
A browser test prints only failures.

  $ browse() { node "$CLIENTS/../../store/member/console/tests/$1.js" "$(url 1)" "$CLIENTS/target/console"; }

  $ etcd --enable-console --enable-grpc-gateway=false
  *--enable-console needs --enable-grpc-gateway=true* (glob)
  [1]

Only the first member serves the console. The election timeout keeps the leader stable while the browser takes the CPU.

  $ authority ca && certificate ca server
  $ SCHEME=https
  $ export ETCDCTL_CACERT=ca.crt
  $ flags=(--cert-file server.crt --key-file server.key --bcrypt-cost 4 --election-timeout 5000
  >   --peer-cert-file server.crt --peer-key-file server.key --peer-trusted-ca-file ca.crt)
  $ member 1 "${flags[@]}" --enable-console && member 2 "${flags[@]}" && member 3 "${flags[@]}" && healthy
  $ export ETCDCTL_ENDPOINTS=$(url 1)
  $ xargs -L1 etcdctl >/dev/null <<EOF
  > role add root
  > user add root:secret
  > user grant-role root root
  > role add app
  > role grant-permission app read /app/ --prefix
  > role grant-permission app write /app/flags/ --prefix
  > role grant-permission app read /shared/motd
  > user add ann:secret
  > user grant-role ann app
  > auth enable
  > EOF
  $ export ETCDCTL_USER=root:secret

`/console/members` requires a valid token.

  $ members() { curl -s -w ' %{http_code}\n' --cacert ca.crt "$@" "$(url 1)/console/members"; }
  $ members
  {"error":"etcdserver: user name is empty"} 401
  $ members -H 'Authorization: wrong'
  {"error":"etcdserver: invalid auth token"} 401

  $ browse keys
  $ browse views
  $ browse access
  $ browse unusual-data

A learner misses twenty writes, and cannot catch up because the cluster has lost its quorum.
m1 must be a follower, because a restarted leader could send the missing writes to the learner.

  $ etcdctl auth disable >/dev/null && unset ETCDCTL_USER
  $ eventually etcdctl member add m4 --learner --peer-urls "$(url 3 2480)" | grep ^ETCD_ | tr -d '"' >m4.env
  $ learner() {
  >   start m4 env $(<m4.env) etcd "${flags[@]}" --listen-peer-urls "$(url 3 2480)" \
  >     --listen-client-urls "$(url 3 2479)" --advertise-client-urls "$(url 3 2479)"
  > }
  $ learner && ready m4 && stop m4
  $ ETCDCTL_ENDPOINTS=$(endpoints) eventually etcdctl move-leader "$(member_id m2)" >/dev/null
  $ seq 20 | xargs -L1 etcdctl put missed >/dev/null
  $ etcdctl auth enable >/dev/null && etcdctl --user root:secret get missed >/dev/null
  $ stop m1 && crash m2 m3
  $ member 1 "${flags[@]}" --enable-console && learner && eventually members >/dev/null
  $ browse outage
