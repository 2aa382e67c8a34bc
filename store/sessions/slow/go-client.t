etcd's Go client and its recipes, with client certificates (contracts S9, S121, S150, S151, U18, K27).

  $ authority ca && certificate ca server && certificate ca client
  $ start etcd etcd --listen-client-urls https://0.0.0.0:2379 --advertise-client-urls https://127.0.0.3:2379 \
  >   --cert-file server.crt --key-file server.key --trusted-ca-file ca.crt --client-cert-auth
  $ ready etcd
  $ "$CLIENTS/target/go/recipes.test" -test.timeout=3m
  PASS
