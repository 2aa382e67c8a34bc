A cluster with passwords loses its quorum. The last member still gives its status and a snapshot, and nothing else.

  $ cluster --bcrypt-cost 4 --enable-console
  $ printf 'old \nold \n' | etcdctl user add root >/dev/null
  $ echo 'secret word' | etcdctl user add ann --interactive=false
  Warning: the password ends at the first space, as in etcdctl
  User ann created
  $ etcdctl auth enable
  Authentication Enabled
  $ printf ' old\n\nput k v\n\n\n' | etcdctl --user root txn 2>/dev/null | grep SUCCESS
  SUCCESS
  $ etcdctl --user root:old user passwd root --interactive=false <<<new
  Password updated

`doctor` and `top` recognise a proxy.

  $ start proxy etcd grpc-proxy --endpoints "$(url 1)" start
  $ proxied() { etcdctl --endpoints 127.0.0.1:23790 --user root:new "$@"; }
  $ eventually proxied endpoint health >/dev/null
  $ proxied doctor -w json | jq -r '.[] | select(.check | test("members|quorum")) | .level + " " + .text'
  skip a gRPC proxy hides the members; give a member's client URL in --endpoints to see them all
  ok a linearizable read through the proxy succeeds
  $ proxied top -n 1 -w json | jq -c '.members[] | [.name, .role != "down"]'
  ["127.0.0.1:23790",true]

  $ crash m2 m3
  $ leaderless() { curl -s "$(url 1)/metrics" | grep '^etcd_server_has_leader 0' >/dev/null; }
  $ eventually leaderless
  $ etcdctl --user root:new endpoint status | grep -o 'no leader'
  no leader
  $ etcdctl --user root:new snapshot save rescued.db | grep saved
  Warning: the member has no quorum, so its snapshot may lack the latest writes
  Snapshot saved at rescued.db
  $ script -qec 'etcdutl snapshot status rescued.db -w json' /dev/null </dev/null | jq .totalKey
  1
  $ etcdctl --user root:new doctor -w json | jq -r '.[] | select(.check == "quorum") | .text'
  no quorum at the members that answer; it needs 2 of 3 voters
  [1]
  $ for user in root:old ann:secret ''; do etcdctl --user="$user" snapshot save refused.db 2>&1 | tail -1; done
  Error: etcdserver: authentication failed, invalid user ID or password
  Error: etcdserver: permission denied
  Error: etcdserver: user name is empty
  [1]

The token opens no other call, and ends with the next change of users.

  $ token=$(curl -s "$(url 1)/v3/auth/authenticate" -H 'Grpc-Metadata-Detcd-Accept-Local-Token: true' \
  >   -d '{"name": "root", "password": "new"}' | jq -r .token)
  $ call() { curl -s -H "Authorization: $token" "$(url 1)/v3/$1" -d "${2:-}" | jq -r '.message // "served"'; }
  $ curl -s -H "Authorization: $token" "$(url 1)/console/members" | jq '.members | length'
  3
  $ call kv/range '{"key": "aw==", "serializable": true}' && call maintenance/defragment
  etcdserver: invalid auth token
  etcdserver: invalid auth token
  $ member 2 --bcrypt-cost 4 && eventually etcdctl --user root:new get k >/dev/null
  $ call kv/put '{"key": "aw=="}' && call maintenance/status
  etcdserver: invalid auth token
  served
  $ etcdctl --user root:new user delete ann >/dev/null && call maintenance/status
  etcdserver: invalid auth token
