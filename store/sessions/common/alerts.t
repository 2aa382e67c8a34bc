The conditions of etcd's official alerts in a real Prometheus (contracts A1 to A15).

  $ cp "$SESSIONS/files/alerts.yaml" .
  $ promtool check rules alerts.yaml | grep -o 'SUCCESS.*'
  SUCCESS: 15 rules found
  $ cat >prometheus.yml <<END
  > global: {scrape_interval: 2s, evaluation_interval: 2s}
  > rule_files: [alerts.yaml]
  > scrape_configs:
  > - job_name: etcd
  >   static_configs: [{targets: ['127.0.0.1:2379', '127.0.0.2:2379', '127.0.0.3:2379']}]
  > END
  $ cluster --metrics=extensive
  $ start prometheus prometheus --config.file=prometheus.yml --storage.tsdb.path=series \
  >   --web.listen-address=127.0.0.1:9090
  $ query() { curl -sf 127.0.0.1:9090/api/v1/query --data-urlencode "query=$1" | jq -e '.data.result[0]' >/dev/null; }
  $ fires() { query "ALERTS{alertname=~'$1', alertstate='firing'}"; }
  $ eventually query 'sum(etcd_server_has_leader) == 3'
  $ eventually query 'sum(up) == 3 unless on() ALERTS{alertname=~"etcd(MembersDown|InsufficientMembers|NoLeader)"}'

One member is killed. The other two report failed sends to it, and still form a quorum.

  $ crash m3
  $ eventually fires etcdMembersDown
  $ eventually query 'rate(etcd_network_peer_sent_failures_total[120s]) > 0.01'
  $ eventually query 'sum(up) == 2 unless on() ALERTS{alertname=~"etcd(InsufficientMembers|NoLeader)"}'

Requests fail with FailedPrecondition.

  $ failures_fire() { ! etcdctl user get nobody && query 'count(count by (severity) (ALERTS{grpc_method="UserGet"} and
  >   ALERTS{alertname="etcdHighNumberOfFailedGRPCRequests"})) == 2'; }
  $ eventually failures_fire

Each selector of each rule finds series, and each rule is evaluated without an error.

  $ curl -sf 127.0.0.1:9090/api/v1/rules | jq -r '.data.groups[].rules[].query' | grep -oE '\w+\{[^}]*\}' | sort -u >selectors
  $ wc -l <selectors
  14
  $ while read -r selector; do eventually query "$selector"; done <selectors
  $ curl -sf 127.0.0.1:9090/api/v1/rules | jq -c '[.data.groups[].rules[].health] | unique'
  ["ok"]

A second member is killed.

  $ crash m2
  $ eventually fires etcdInsufficientMembers
  $ eventually fires etcdNoLeader

A member returns with a quota that its database exceeds.

  $ member 2 --quota-backend-bytes=4096
  $ eventually fires etcdDatabaseQuotaLowSpace

With the default quota, the database grows by megabytes per second.

  $ stop m2 && member 2
  $ grows() {
  >   head -c 1000000 /dev/zero | etcdctl put large >/dev/null &&
  >     query 'ALERTS{alertname="etcdExcessiveDatabaseGrowth", instance="127.0.0.1:2379"}'
  > }
  $ eventually grows
