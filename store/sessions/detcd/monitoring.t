What an operator sees of real repairs and fences: the alert rules and the dashboard in Prometheus, and the console in Chromium.

  $ repository=$CLIENTS/../.. && cp "$repository"/store/packaging/monitoring/* .
  $ promtool test rules alerts.test.yaml | grep .
  Unit Testing:  alerts.test.yaml
    SUCCESS

Each alert has a test, and links to its own section of the manual.

  $ sed -n 's/.*- alert: //p' alerts.yaml >names
  $ grep -oE 'Detcd\w+' alerts.test.yaml | sort -u | diff - <(sort names)
  $ sed -n 's|.*runbook_url: .*/operate/alerts.md#||p' alerts.yaml | diff - <(tr A-Z a-z <names)
  $ sed -n 's/^### //p' "$repository/docs/operate/alerts.md" | diff - names

Prometheus scrapes the metrics URLs, because a member closes its client URLs while it rejoins.

  $ cat >prometheus.yml <<END
  > global: {scrape_interval: 1s, evaluation_interval: 1s}
  > rule_files: [alerts.yaml]
  > scrape_configs:
  > - job_name: detcd
  >   static_configs: [{targets: ['127.0.0.1:2381', '127.0.0.2:2381', '127.0.0.3:2381']}]
  > END
  $ start prometheus prometheus --config.file=prometheus.yml --storage.tsdb.path=series --web.listen-address=127.0.0.1:9090
  $ query() { curl -sf 127.0.0.1:9090/api/v1/query --data-urlencode "query=$1" | jq -e '.data.result[0]' >/dev/null; }
  $ holds() { eventually query "$1"; }
  $ is_active() { holds "ALERTS{alertname='Detcd$1', instance=~'${2:+127.0.0.$2:2381}'}"; }
  $ browse() { node "$repository/store/member/console/tests/states.js" "$(url 1)" "$CLIENTS/target/console" "$1"; }
  $ run() { member $1 --listen-metrics-urls "$(url $1 2381)" --enable-console --client-limits 'prefix=/team/ keys=1 rate=500' "${@:2}"; }

Two members have different data, and the third is down.

  $ cp "$SESSIONS/../common/bolt/tests/etcd-3.6.14.db" 1.db && cp 1.db 2.db && LC_ALL=C sed s/v161v161/v161v16x/ 1.db >3.db
  $ for n in 1 2 3; do as_member $n etcdutl snapshot restore $n.db --skip-hash-check >/dev/null 2>&1; done
  $ run 3 && run 1 && eventually curl -sf -o /dev/null "$(url 1)/console/" && browse fenced
  $ is_active MemberFenced 1 && is_active MemberFenced 3 && is_active MemberDown 2 && is_active WritesRefused
  $ holds 'detcd_fence_info{reason=~"m3 has other data.*"}'

The majority outvotes m3, which rejoins. A snapshot without keys is no backup.

  $ run 2 && is_active DataRepaired 3 && healthy && is_active BackupTooOld
  $ curl -sf -H 'grpc-metadata-detcd-without-keys: true' -d {} "$(url 1)/v3/maintenance/snapshot" | jq -s '.[-1].result | has("blob")'
  true
  $ curl -s "$(url 1)/metrics" | grep ^detcd_snapshot_sent
  detcd_snapshot_sent_timestamp_seconds 0
  $ openssl rand -base64 700000 >value && eventually etcdctl put /team/first 1 && etcdctl put large <value
  OK
  OK
  $ etcd backup save backups --endpoints "$(url 2)" >/dev/null && browse serving
  $ holds 'time() - detcd_snapshot_sent_timestamp_seconds < 3600'
  $ is_refused() { ! etcdctl put /team/second 2 && query 'ALERTS{alertname="DetcdClientLimitReached", subject="prefix=/team/"}'; }
  $ eventually is_refused && holds 'detcd_slowed_clients{reason="limit"}'

A member answers its peers only under its own id.

  $ cluster_id=$(curl -s "$(url 1)/console/members" | jq -r .cluster_id) && id=$(member_id m2)
  $ for n in 2 3; do curl -s -o /dev/null -w '%{http_code}\n' "$(url $n 2380)/member-metrics/$cluster_id/$id"; done
  200
  421

m2 is down, m3 cannot open its database, and m1 finds a damaged block. Neither repair can proceed.

  $ damage() { python - m1.etcd/member/state-*.seg <<'END'
  > import sys
  > piece = open("value", "rb").read()[650:700]
  > with open(sys.argv[-1], "r+b") as file:
  >     file.seek(file.read().index(piece))
  >     file.write(b"damaged!")
  > END
  > }
  $ stop m2 m3 && openssl rand 9000 >m3.etcd/member/state.redb && run 3 && eventually damage
  $ start read etcdctl get large --consistency s && browse blocked
  $ is_active RepairStuck 1 && is_active RepairStuck 3 && is_active QuorumLost && is_active NoLeader 1
  $ holds 'detcd_repair_blocked{cause="no_quorum"} == 1 and on (instance) detcd_starting == 1'

m2 supplies the block, but its own log may have lost its end.

  $ crash m3 && touch m2.etcd/member/wal-torn-tail && run 2 --snapshot-send-rate 1 && browse torn
  $ is_active DataRepaired 1 && is_active RepairStuck 2

m3 has a new disk. The leader sends one chunk of its state, and then pauses for days.

  $ crash m1 m2 && rm m2.etcd/member/wal-torn-tail && run 1 --snapshot-send-rate 1 && run 2 --snapshot-send-rate 1
  $ ready m1 m2 && rm -r m3.etcd && run 3 && browse copying
  $ holds '0 < detcd_repair_received_bytes < detcd_repair_expected_bytes'

Without that limit, the repair ends, and leaves no trace in the gauges.

  $ crash m1 m2 && run 1 && run 2 && healthy
  $ curl -s "$(url 3)/metrics" | grep -E '^detcd_(starting|repair_(stage|info|blocked|received))' | cut -d' ' -f2 | uniq -c
        7 0

Each query of the dashboard, and each metric in the rules, has had data. backup.t tests the metrics of `backup verify`.

  $ jq -r '.panels[].targets[]?.expr' dashboard.json | sed 's/\$job/detcd/g; s/\$__rate_interval/1m/g' >queries
  $ curl -sf 127.0.0.1:9090/api/v1/rules | jq -r '.data.groups[].rules[].query' | grep -oE '\bd?etcd_\w+' | grep -v ^detcd_backup_ >>queries
  $ wc -l <queries
  53
  $ while read -r expression; do query "count_over_time(($expression)[30m:500ms])" || echo "no data: $expression"; done <queries
  $ curl -sf 127.0.0.1:9090/api/v1/rules | jq -c '[.data.groups[].rules[].health] | unique'
  ["ok"]
