//! Compacts the history automatically while this member is the leader.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use detcd_config::Retention;
use detcd_machine::{Command, Compact, Rejection, Requester};
use detcd_raft::leader_ops::LeaderOps;
use detcd_raft::{Proposal, Raft, Reply, leads};
use detcd_runtime::Runtime;
use detcd_state::{Answer, State};
use openraft_rt::{AsyncRuntime, Instant as _, WatchReceiver};

/// Interval between automatic compactions in `revision` mode.
const BY_REVISION_INTERVAL: Duration = Duration::from_secs(5 * 60);
/// Maximum interval between automatic compactions in `periodic` mode. If the retention period is shorter, it is used as
/// the interval.
const BY_PERIOD_INTERVAL_MAX: Duration = Duration::from_secs(60 * 60);
/// How often the current revision is sampled per compaction interval. A failed compaction is retried at each sample.
const STEPS: u32 = 10;

type InstantOf<R> = <R as AsyncRuntime>::Instant;

pub struct Compactor<R: Runtime> {
    pub raft: Raft<R>,
    pub local: LeaderOps<R>,
    pub state: Arc<State<R>>,
}

impl<R: Runtime> Compactor<R> {
    /// Compacts until the member stops.
    pub async fn run(&self, retention: Retention) {
        match retention {
            Retention::Everything => std::future::pending().await,
            Retention::Period(period) => self.keep_period(period).await,
            Retention::Revisions(revisions) => loop {
                R::sleep(BY_REVISION_INTERVAL).await;
                self.compact(self.revision() - revisions).await;
            },
        }
    }

    /// Compacts revisions that are older than `period`. To know their age, the member regularly records the time and
    /// the current revision. Followers record too, so that they have these records when they become leader.
    async fn keep_period(&self, period: Duration) {
        let interval = period.min(BY_PERIOD_INTERVAL_MAX);
        let mut revisions: VecDeque<(InstantOf<R>, i64)> = VecDeque::new();
        let mut next = InstantOf::<R>::now() + period;
        loop {
            revisions.push_back((InstantOf::<R>::now(), self.revision()));
            R::sleep(interval / STEPS).await;
            let now = InstantOf::<R>::now();
            while revisions.get(1).is_some_and(|(at, _)| *at + period <= now) {
                revisions.pop_front();
            }
            if now >= next
                && let Some((_, revision)) = revisions.front()
                && self.compact(*revision).await
            {
                next = now + interval;
            }
        }
    }

    fn revision(&self) -> i64 {
        self.state.with_machine(|machine| machine.revision())
    }

    /// Compacts up to a revision. Returns false if this member is not the leader or the compaction failed.
    async fn compact(&self, revision: i64) -> bool {
        let term = {
            let metrics = self.raft.server_metrics();
            let now = metrics.borrow_watched();
            leads(&now).then_some(now.vote.leader_id.term)
        };
        let Some(term) = term else { return false };
        // An idle cluster would otherwise write and apply the same compaction in every interval.
        if revision <= self.state.with_machine(|machine| machine.compact_revision()).max(0) {
            return true;
        }
        let command = Command::Compact(Compact { revision });
        let proposal = Proposal::new(&Requester::Member, &command);
        match self.local.propose_in_term(proposal, term).await {
            // A client's compaction came first.
            Ok(Reply {
                answer: Some(Answer { outcome: Err(Rejection::Compacted), .. }), ..
            }) => true,
            Ok(Reply { answer: Some(Answer { outcome: Err(rejection), .. }), .. }) => {
                tracing::warn!(revision, %rejection, "automatic compaction was refused");
                false
            }
            Ok(_) => {
                tracing::info!(revision, "compacted automatically");
                true
            }
            Err(error) => {
                tracing::warn!(revision, %error, "automatic compaction failed");
                false
            }
        }
    }
}
