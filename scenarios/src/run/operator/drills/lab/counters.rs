//! Sends one request of each kind to an idle member. Each metric of requests must grow by the exact amount.

use std::collections::BTreeMap;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use prost::Message;
use sim::log::Transcript;

use super::{Experiment, Lab, compact, settings, wait};
use crate::run::operator::drills::login::Login;
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::watches::Conversation;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "exact counts",
    settings: |_| settings(1, |_| {}),
    perform: |lab| perform(lab).boxed(),
};

const RANGES: &str = "etcd_mvcc_range_total";
const PUTS: &str = "etcd_mvcc_put_total";
const PUT_BYTES: &str = "etcd_debugging_mvcc_total_put_size_in_bytes";
const DELETIONS: &str = "etcd_mvcc_delete_total";
const TRANSACTIONS: &str = "etcd_mvcc_txn_total";
const EVENTS: &str = "etcd_debugging_mvcc_events_total";
const GRANTS: &str = "etcd_debugging_lease_granted_total";
const TTLS: &str = "etcd_debugging_lease_ttl_total_sum";
const RENEWALS: &str = "etcd_debugging_lease_renewed_total";
const REVOCATIONS: &str = "etcd_debugging_lease_revoked_total";
const EXPIRIES: &str = "etcd_debugging_server_lease_expired_total";
const HASHES: &str = "etcd_mvcc_hash_rev_duration_seconds_count";
const WHOLE_HASHES: &str = "etcd_mvcc_hash_duration_seconds_count";
const COMPACTIONS: &str = "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count";
const INDEX_PAUSES: &str = "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count";
const REMOVED_ROWS: &str = "etcd_debugging_mvcc_db_compaction_keys_total";
const DEFRAGMENTATIONS: &str = "etcd_disk_backend_defrag_duration_seconds_count";
const COMMANDS: &str = "etcd_server_apply_duration_seconds_count";
const READS: &str = "etcd_server_range_duration_seconds_count";
const COUNTERS: [&str; 19] = [
    RANGES,
    PUTS,
    PUT_BYTES,
    DELETIONS,
    TRANSACTIONS,
    EVENTS,
    GRANTS,
    TTLS,
    RENEWALS,
    REVOCATIONS,
    EXPIRIES,
    HASHES,
    WHOLE_HASHES,
    COMPACTIONS,
    INDEX_PAUSES,
    REMOVED_ROWS,
    DEFRAGMENTATIONS,
    COMMANDS,
    READS,
];
const LAST_COMPACTION: &str = "etcd_debugging_mvcc_db_compaction_last";
/// Each of these series counts one of the requests.
const LABELLED: [&str; 3] = [
    r#"etcd_server_apply_duration_seconds_count{op="Put",success="false",version="v3"}"#,
    r#"etcd_server_range_duration_seconds_count{success="false"}"#,
    r#"etcd_server_request_duration_seconds_count{success="true",type="LeaseRevoke"}"#,
];

struct Tally<'a> {
    lab: &'a Lab,
    anyone: Login,
    metrics: Metrics,
}

impl Lab {
    /// Leaves out the many series of gRPC and of the buckets, which take long to parse.
    async fn etcd_metrics(&self) -> Checked<Metrics> {
        let page = self.get(1, "/metrics").await?;
        let own =
            page.lines().filter(|line| line.starts_with("etcd_") && !line.contains("_bucket"));
        Ok(Metrics::parse(&own.collect::<Vec<_>>().join("\n")))
    }
}

impl Tally<'_> {
    /// Requires that only the counters in `growth` have grown since the last call.
    async fn expect(&mut self, case: &str, growth: &[(&str, u32)]) -> Checked {
        let after = self.lab.etcd_metrics().await?;
        let grown = COUNTERS.map(|name| (name, (after.sum(name) - self.metrics.sum(name)) as u32));
        let grown: BTreeMap<_, _> = grown.into_iter().filter(|(_, by)| *by > 0).collect();
        self.metrics = after;
        require(grown == growth.iter().copied().collect(), || {
            format!("{case} counts {grown:?} instead of {growth:?}")
        })
    }

    async fn send(
        &mut self,
        method: &str,
        request: impl Message + std::fmt::Debug,
        growth: &[(&str, u32)],
    ) -> Checked {
        let case = format!("{method} {request:?}");
        // Some of the requests are refused.
        _ = self.anyone.call(method, request).await;
        self.expect(&case, growth).await
    }

    async fn keys(&mut self) -> Checked {
        let (put, read) = (|key| PutRequest::new(key, "value"), || RangeRequest::key("a"));
        let txn = |success| TxnRequest { success, ..Default::default() };
        self.send("Put", put("a"), &[(COMMANDS, 1), (PUTS, 1), (PUT_BYTES, 6), (EVENTS, 1)])
            .await?;
        self.send("Put", PutRequest { lease: 9, ..put("a") }, &[(COMMANDS, 1)]).await?;
        self.send("Range", read(), &[(RANGES, 1), (READS, 1)]).await?;
        self.send("Range", RangeRequest { revision: 99, ..read() }, &[(RANGES, 1), (READS, 1)])
            .await?;
        self.send("Txn", txn(vec![read().into()]), &[(RANGES, 1)]).await?;
        self.send("Txn", txn(vec![read().into(); 2]), &[(RANGES, 2), (TRANSACTIONS, 1)]).await?;
        let (delete, one) =
            (DeleteRangeRequest::key("a"), [(COMMANDS, 1), (TRANSACTIONS, 1), (DELETIONS, 1)]);
        let nested = txn(vec![txn(vec![put("bb").into()]).into(), delete.clone().into()]);
        self.send("Txn", nested, &[&one[..], &[(PUTS, 1), (PUT_BYTES, 7), (EVENTS, 2)]].concat())
            .await?;
        self.send(
            "Txn",
            txn(vec![read().into(), delete.clone().into()]),
            &[&one[..], &[(RANGES, 1)]].concat(),
        )
        .await?;
        self.send("DeleteRange", delete, &[(COMMANDS, 1), (DELETIONS, 1)]).await?;
        self.send("Put", put("bb"), &[(COMMANDS, 1), (PUTS, 1), (PUT_BYTES, 7), (EVENTS, 1)]).await
    }

    async fn leases(&mut self) -> Checked {
        for (id, ttl) in [(1, 60), (2, 2)] {
            let grant = LeaseGrantRequest { id, ttl: ttl.into() };
            self.send("LeaseGrant", grant, &[(COMMANDS, 1), (GRANTS, 1), (TTLS, ttl)]).await?;
        }
        self.send("LeaseKeepAlive", LeaseKeepAliveRequest { id: 1 }, &[(RENEWALS, 1)]).await?;
        self.send("LeaseRevoke", LeaseRevokeRequest { id: 1 }, &[(COMMANDS, 1), (REVOCATIONS, 1)])
            .await?;
        self.send("LeaseKeepAlive", LeaseKeepAliveRequest { id: 1 }, &[]).await?;
        wait(3_000).await;
        self.expect("an expiry", &[(COMMANDS, 1), (REVOCATIONS, 1), (EXPIRIES, 1)]).await
    }

    async fn upkeep(&mut self) -> Checked {
        self.send("HashKV", (), &[(HASHES, 1)]).await?;
        self.send("Hash", (), &[(WHOLE_HASHES, 1)]).await?;
        self.send("Defragment", (), &[(DEFRAGMENTATIONS, 1)]).await?;
        require(self.metrics.get(LAST_COMPACTION)? == 0, || {
            "a compaction is dated too early".to_owned()
        })?;
        let (log, revision) = (Transcript::begin(), self.lab.members.status(1).revision);
        compact(&self.lab.connect(1).await?, revision).await?;
        self.expect(
            "a compaction",
            &[(COMMANDS, 1), (COMPACTIONS, 1), (INDEX_PAUSES, 1), (REMOVED_ROWS, 3)],
        )
        .await?;
        require(self.metrics.get(LAST_COMPACTION)? > 0, || "a compaction has no date".to_owned())?;
        let lines = log.lines("finished scheduled compaction");
        let is_logged = matches!(&lines[..], [line] if line.get("compact-revision") == Some(&revision.to_string()));
        require(is_logged, || format!("the compaction at {revision} logs {lines:?}"))
    }
}

async fn perform(lab: Lab) -> Checked {
    let mut watch = Conversation::open(&lab.ready().await?, None).await?;
    watch.send(WatchCreateRequest::all());
    watch.until_progress().await?;
    // The leader sets the first cluster version.
    wait(1_000).await;
    let anyone = Login { channel: lab.channel(1).await?, token: String::new() };
    let mut tally = Tally { lab: &lab, anyone, metrics: lab.etcd_metrics().await? };
    tally.keys().await?;
    tally.leases().await?;
    tally.upkeep().await?;
    LABELLED.iter().try_for_each(|series| {
        require(tally.metrics.get(series)? == 1, || format!("{series} is not 1"))
    })
}
