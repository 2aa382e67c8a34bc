Every minor release of etcd's Go client since 3.3 works: puts, gets, transactions, watches, leases and passwords.
The releases differ in the `:authority` header that they send. 3.5.0 sends one that is not a host name.
The tokens are signed, because an etcd follower may refuse a simple token that another member has just issued.

  $ openssl rand -hex 32 >token.key
  $ authority ca && certificate ca client && certificate ca server IP:127.0.0.1,IP:127.0.0.2,IP:127.0.0.3,DNS:localhost
  $ for n in 1 2 3; do
  >   as_member $n start m$n etcd --listen-peer-urls "$(url $n 2380)" --advertise-client-urls "$(url $n)" \
  >     --listen-client-urls "$(url $n),https://127.0.0.$n:2479,unix://localhost:$n,unixs://localhost:1$n,unix://$PWD/m$n.sock" \
  >     --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --bcrypt-cost 4 --election-timeout 5000 \
  >     --auth-token jwt,sign-method=HS256,priv-key=token.key
  > done
  $ healthy
  $ xargs -L1 etcdctl >/dev/null <<EOF
  > role add root
  > user add root:secret
  > user grant-role root root
  > role add app
  > role grant-permission app readwrite /app/ --prefix
  > user add app:secret
  > user grant-role app app
  > auth enable
  > EOF

`passing` prints the releases that pass, and the output of the others.

  $ passing() {
  >   for release in 3.3.27 3.4.13 3.5.0 3.5.21 3.6.14 3.7.4; do
  >     "$CLIENTS/target/go/client-$release.test" -test.failfast -test.timeout=2m -endpoints "$@" >test.out 2>&1 &&
  >       echo $release || tail -n 20 test.out >&2
  >   done | xargs
  > }

One endpoint, and several.

  $ passing 127.0.0.1:2379
  3.3.27 3.4.13 3.5.0 3.5.21 3.6.14 3.7.4
  $ passing "$(endpoints)"
  3.3.27 3.4.13 3.5.0 3.5.21 3.6.14 3.7.4

TLS with client certificates.

  $ passing https://localhost:2479 -tls
  3.3.27 3.4.13 3.5.0 3.5.21 3.6.14 3.7.4
  $ passing https://127.0.0.1:2479,https://127.0.0.2:2479,https://127.0.0.3:2479 -tls
  3.3.27 3.4.13 3.5.0 3.5.21 3.6.14 3.7.4

Unix sockets with relative and absolute paths, and with TLS.

  $ passing unix://localhost:1,unix://localhost:2,unix://localhost:3
  3.3.27 3.4.13 3.5.0 3.5.21 3.6.14 3.7.4
  $ passing "unix://$PWD/m1.sock"
  3.3.27 3.4.13 3.5.0 3.5.21 3.6.14 3.7.4
  $ passing unixs://localhost:11 -tls
  3.3.27 3.4.13 3.5.0 3.5.21 3.6.14 3.7.4
