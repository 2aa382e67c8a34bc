//! Asks members that have stored nothing yet, or have heard of no leader since their start.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;

use super::{Experiment, Lab, REACTION, defragment, put, settings, wait};
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::requests::{download_snapshot, succeed};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "first moments",
    settings: |_| settings(3, |it| it.flush_interval = Duration::from_secs(60)),
    perform: |lab| perform(lab).boxed(),
};

const SUCCESSFUL_PUTS: &str =
    r#"etcd_server_request_duration_seconds_count{success="true",type="Put"}"#;
/// These count work that a new member has not done yet.
const UNUSED: [&str; 6] = [
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count",
    "etcd_debugging_mvcc_db_compaction_keys_total",
    "etcd_debugging_lease_granted_total",
    "etcd_debugging_server_lease_expired_total",
    "etcd_disk_backend_defrag_duration_seconds_count",
    "etcd_mvcc_put_total",
];
const PAGE_BYTES: i64 = 4_096;

async fn perform(lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    lab.ready().await?;
    let metrics = Metrics::parse(&lab.get(2, "/metrics").await?);
    for name in UNUSED {
        require(metrics.get(name)? == 0, || format!("{name} of a new member is not 0"))?;
    }
    // Each of these requests may cause the first commit, so each gets a member of its own.
    defragment(&lab.connect(1).await?).await?;
    download_snapshot(&lab.connect(2).await?).await?;
    succeed("a hash", lab.connect(3).await?.maintenance().hash(HashRequest {})).await?;
    put(&lab.connect(2).await?, "a", 0).await?;
    let metrics = Metrics::parse(&lab.get(2, "/metrics").await?);
    require(metrics.get(SUCCESSFUL_PUTS)? == 1, || format!("{SUCCESSFUL_PUTS} is not 1"))?;
    for member in cluster.members() {
        let StatusResponse { db_size, db_size_in_use, .. } = lab.status_of(member).await?;
        require(db_size <= 4 * PAGE_BYTES && db_size_in_use <= db_size, || {
            format!("one key takes {db_size_in_use} of {db_size} bytes")
        })?;
    }

    cluster.members().for_each(|member| cluster.kill(member));
    cluster.restart(2);
    let end = lab.now() + REACTION;
    while lab.connect(2).await.is_err() && lab.now() < end {
        wait(20).await;
    }
    for _ in 0..3 {
        let StatusResponse { leader, errors, .. } = lab.status_of(2).await?;
        require(leader == 0 && !errors.is_empty(), || {
            format!("a lone member reports the leader {leader:x} and the errors {errors:?}")
        })?;
        wait(200).await;
    }
    Ok(())
}
