A member freezes, and later catches up by a snapshot. Meanwhile, the user of one of its watches is replaced.

  $ cluster --bcrypt-cost 4 --snapshot-count 10 --snapshot-catchup-entries 5
  $ ETCDCTL_ENDPOINTS=$(endpoints) eventually etcdctl move-leader "$(member_id m1)" >/dev/null
  $ add() { etcdctl user add "$1:p" >/dev/null && etcdctl user grant-role "$1" root >/dev/null; }
  $ add root && add ann && etcdctl auth enable >/dev/null && export ETCDCTL_USER=root:p
  $ watch() {
  >   token=$(curl -s "$(url 3)/v3/auth/authenticate" -d "{\"name\": \"$1\", \"password\": \"p\"}" | jq -r .token)
  >   start "$1" curl -sN -H "Authorization: $token" "$(url 3)/v3/watch" -d '{"create_request": {"key": "aw=="}}'
  >   eventually grep -q created "$1.log"
  > }
  $ watch root && watch ann
  $ metric() { curl -s "$(url "$1")/metrics" | grep -E "$2" >/dev/null; }
  $ kill -STOP "${pids[m3]}"

The connection stays open, but the leader reports the member as inactive and `doctor` does not count it.

  $ eventually metric 1 '^etcd_network_active_peers.* 0$'
  $ eventually metric 1 '^etcd_network_peer_sent_failures_total.* [1-9]'
  $ ETCDCTL_COMMAND_TIMEOUT=5s ETCDCTL_DIAL_TIMEOUT=5s etcdctl doctor -w json | jq -r '.[] | select(.check == "quorum").text'
  2 of 3 voters serve; one more failure may stop the cluster
  [1]

  $ fill() { for _ in $(seq 100); do head -c 200000 /dev/zero | etcdctl put filler >/dev/null; done; }
  $ fill && etcdctl user delete ann >/dev/null && add ann && etcdctl put k secret >/dev/null && fill
  $ kill -CONT "${pids[m3]}"
  $ eventually grep -q events root.log && eventually grep -q error ann.log
  $ jq -r '.error.message // .result.events // empty' ann.log
  etcdserver: invalid auth token; log in again, and resume the watch
  $ metric 3 '^etcd_snap_db_save_total_duration_seconds_count [1-9]' && metric 1 '^etcd_snap_fsync_duration_seconds_count [1-9]'

A leader that is paused sends its heartbeats late.

  $ late() { kill -STOP "${pids[m1]}" && sleep 0.35 && kill -CONT "${pids[m1]}" && metric 1 '^etcd_server_heartbeat_send_failures_total [1-9]'; }
  $ eventually late
