//! Waits outside of Raft until a leader sends its state.

use std::io;
use std::sync::Arc;

use detcd_api::peer;
use detcd_config::Config;
use detcd_membership::bootstrap::{self, NO_QUORUM_ADVICE};
use detcd_replica::peer::Callers;
use detcd_runtime::{Disk, Runtime};
use detcd_telemetry::throttle::Throttle;
use detcd_tls::Dialer;
use futures_util::future::join_all;
use futures_util::{StreamExt, TryStreamExt};
use openraft_rt::{Instant, Select2};

use crate::progress::RejoinProgress;
use crate::service::{Offer, RepairService};
use crate::set_aside;

// These times are multiples of the election timeout.
/// Members call a silent member several times in this time, even if they have no leader.
const ALONE_AFTER: u32 = 2;
const ADVICE_AFTER: u32 = 5;
const RETRY_AFTER: u32 = 15;

pub struct Rejoin<'a> {
    pub config: &'a Config,
    pub disk: &'a Arc<dyn Disk>,
    pub dialer: &'a Dialer,
    /// The cluster id and the member id.
    pub ids: (u64, u64),
    /// Whether a later start from the member's own files may succeed.
    pub may_retry: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Rejoined,
    /// No leader has helped, and the files are unchanged.
    Retry,
    /// The member knows of no other member, or the cluster knows it by another name.
    Impossible,
    Removed,
}

impl Rejoin<'_> {
    /// The id of the cluster that has `member`, according to the other members in `--initial-cluster`.
    pub async fn cluster_of<R: Runtime>(
        member: u64,
        config: &Config,
        dialer: &Dialer,
    ) -> Option<u64> {
        let mut replies = describe_all::<R>(member, config, dialer).await.into_iter();
        replies.find(|it| it.members.iter().any(|it| it.id == member)).map(|it| it.cluster_id)
    }

    /// The peer port must serve `service`, and no Raft instance.
    pub async fn run<R: Runtime>(
        mut self,
        service: &RepairService<R>,
        callers: &Callers,
    ) -> io::Result<Outcome> {
        let disk = Arc::clone(self.disk);
        let names = R::blocking(move || disk.list()).await?;
        let has_files = names.iter().any(|name| set_aside::is_data(name));
        let mut offers = service.wait(&self.config.name, has_files);
        let progress = service.progress();
        loop {
            progress.waiting();
            let surveying = Box::pin(self.survey::<R>(callers, has_files, &progress));
            let next = R::select2(Box::pin(offers.recv()), surveying).await;
            let Offer { chunks, expected_bytes, stored } = match next {
                Select2::First(offer) => offer.expect("the service keeps the sender"),
                Select2::Second(outcome) => return Ok(outcome),
            };
            self.may_retry = false;
            progress.copying(expected_bytes);
            let counting = progress.clone();
            let chunks = chunks.inspect_ok(move |chunk| counting.received(chunk.data.len()));
            if self.replace::<R>(chunks.boxed()).await? {
                progress.copied(R::wall_clock());
                // The leader may be gone.
                _ = stored.send(());
                return Ok(Outcome::Rejoined);
            }
        }
    }

    /// Returns when waiting has become pointless.
    async fn survey<R: Runtime>(
        &self,
        callers: &Callers,
        has_files: bool,
        progress: &RejoinProgress,
    ) -> Outcome {
        let ((cluster_id, id), timeout) = (self.ids, self.config.election_timeout());
        let (begin, mut warnings) = (R::Instant::now(), Throttle::<R>::default());
        loop {
            let mut replies = describe_all::<R>(id, self.config, self.dialer).await;
            replies.retain(|reply| reply.cluster_id == cluster_id);
            if replies.iter().any(|reply| reply.sender_removed) {
                return Outcome::Removed;
            }
            let mut members = replies.iter().filter(|it| it.confirmed).flat_map(|it| &it.members);
            let is_misnamed =
                members.any(|it| it.id == id && !it.name.is_empty() && it.name != self.config.name);
            let is_alone = has_files
                && self.config.others().is_empty()
                && callers.find_early(|_| true).is_none();
            if is_misnamed || (is_alone && begin.elapsed() >= ALONE_AFTER * timeout) {
                return Outcome::Impossible;
            }
            if self.may_retry && begin.elapsed() >= RETRY_AFTER * timeout {
                return Outcome::Retry;
            }
            if begin.elapsed() >= ADVICE_AFTER * timeout {
                let has_leader = replies.iter().any(|reply| reply.confirmed);
                progress.blocked(has_leader);
                if warnings.is_due() {
                    advise(has_leader);
                }
            }
            R::sleep(timeout).await;
        }
    }
}

fn advise(has_leader: bool) {
    if has_leader {
        tracing::warn!(
            "the leader does not repair this member; check its release, its --self-repair and its log, \
             or remove this member from the cluster and add it anew"
        );
    } else {
        tracing::warn!("the repair needs a quorum of the other members; {NO_QUORUM_ADVICE}");
    }
}

async fn describe_all<R: Runtime>(
    sender: u64,
    config: &Config,
    dialer: &Dialer,
) -> Vec<peer::DescribeReply> {
    let request = peer::DescribeRequest { sender, linearizable: true };
    let (others, patience) = (config.others(), 2 * config.election_timeout());
    let asking =
        others.iter().map(|urls| bootstrap::describe::<R>(dialer, urls, &request, patience));
    join_all(asking).await.into_iter().flatten().collect()
}
