//! The drill that limits a member's syncs and commits, and checks the sizes that it reports.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::future::try_join_all;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::Instructor;
use super::monitoring::Metrics;
use super::requests::{accepted, answer};
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::sizes::Sizes;

const KEY: &str = "costs";
const LOG_SYNCS: &str = "etcd_disk_wal_fsync_duration_seconds_count";
const COMMITS: &str = "etcd_disk_backend_commit_duration_seconds_count";
const PUTS: u64 = 64;
/// The puts follow each other faster than the shortest flush interval, and take longer than the longest.
const PAUSE: Duration = Duration::from_millis(15);
/// Below the smallest `max-request-bytes` of the swarm.
const LARGE_BYTES: usize = 60_000;

impl Instructor {
    pub(super) async fn costs(&mut self) -> Checked {
        let Sizes { chunk_rows, cache_bytes, pending_bytes, .. } = self.plan.sizes;
        let has_tiny_limits = chunk_rows.or(cache_bytes).or(pending_bytes).is_some();
        if has_tiny_limits || self.plan.quota > 0 || !self.plan.auto_compaction.is_zero() {
            return Err(Trouble::Unsuitable);
        }
        let member = self.any_member();
        self.await_service(member).await?;
        self.batches(member).await?;
        self.space(member).await
    }

    /// A put needs one sync of the log, and simultaneous puts share theirs. Steady puts do not postpone the commit.
    async fn batches(&self, member: usize) -> Checked {
        let client = self.connect(member).await?;
        let put =
            async |_| accepted("a put", answer(client.kv().put(PutRequest::new(KEY, ""))).await);
        let counts = async || {
            let metrics = Metrics::parse(&self.get(member, "/metrics").await?);
            Ok((metrics.get(LOG_SYNCS)?, metrics.get(COMMITS)?))
        };
        // Each snapshot commits the database, and each purge after it syncs the log.
        let snapshots = PUTS.div_ceil(self.plan.snapshot_count);
        let limit = |name: &str, count: u64, allowed: u64| {
            require(count <= allowed, || {
                format!(
                    "{PUTS} {name} {count} times on member {member}, but at most {allowed} are allowed"
                )
            })
        };
        let start = counts().await?;
        for number in 0..PUTS {
            put(number).await?;
            SimRuntime::sleep(PAUSE).await;
        }
        let steady = counts().await?;
        limit("puts in a row sync the log", steady.0 - start.0, PUTS * 9 / 8 + snapshots)?;
        require(steady.1 > start.1, || {
            format!("member {member} commits nothing during steady puts")
        })?;
        try_join_all((0..PUTS).map(put)).await?;
        let end = counts().await?;
        limit("simultaneous puts sync the log", end.0 - steady.0, PUTS / 4 + snapshots)?;
        limit("simultaneous puts commit the database", end.1 - steady.1, PUTS / 8 + snapshots)
    }

    /// A compaction lowers the size in use, and the total size follows at the latest with a defragmentation.
    async fn space(&self, member: usize) -> Checked {
        let client = self.connect(member).await?;
        let (mut kv, mut maintenance) = (client.kv(), client.maintenance());
        let mut sizes = Vec::new();
        for value in [vec![], vec![7; LARGE_BYTES], vec![]] {
            let put = accepted("a put", answer(kv.put(PutRequest::new(KEY, value))).await)?;
            let revision = put.header.unwrap_or_default().revision;
            accepted(
                "a compaction",
                answer(kv.compact(CompactionRequest { revision, physical: true })).await,
            )?;
            sizes.push(accepted("the status", answer(maintenance.status(StatusRequest {})).await)?);
        }
        accepted("a defragmentation", answer(maintenance.defragment(DefragmentRequest {})).await)?;
        sizes.push(accepted("the status", answer(maintenance.status(StatusRequest {})).await)?);
        let [used, total] =
            [|it: &StatusResponse| it.db_size_in_use, |it: &StatusResponse| it.db_size]
                .map(|size| sizes.iter().map(size).collect::<Vec<_>>());
        let most = LARGE_BYTES as i64 * 3 / 4;
        let is_right = used[1] - used[0] > most
            && used[1] - used[2] > most
            && total[1] - total[3] > most
            && used.iter().zip(&total).all(|(used, total)| used <= total);
        require(is_right, || {
            format!(
                "member {member} uses {used:?} of {total:?} bytes before a large put, after it, \
                 after its compaction, and after a defragmentation"
            )
        })
    }
}
