//! Keeps a member whose data is in question away from clients, from Raft, or from both.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Mutex, MutexGuard, PoisonError};

use detcd_raft::LogId;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;

use crate::Replica;

/// Why a member serves no keys, leases or users.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Fence {
    pub reason: String,
    /// Whether a majority agrees on other data.
    pub is_outvoted: bool,
}

impl Fence {
    pub fn new(reason: String, is_outvoted: bool) -> Self {
        Self { reason, is_outvoted }
    }
}

/// Why a member takes no part in Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Exclusion {
    Quarantine,
    /// The member may have lost votes or entries with the end of its log.
    TornTail,
    /// Its committed entries contradict those of other members.
    OtherHistory,
}

#[derive(Default)]
pub(crate) struct FenceState {
    /// Copies of `parts` for the path of every request.
    is_fenced: AtomicBool,
    is_excluded: AtomicBool,
    parts: Mutex<Parts>,
}

#[derive(Default)]
struct Parts {
    fence: Option<Fence>,
    /// Raised while there is a fence.
    signal: Stop,
    exclusions: BTreeSet<Exclusion>,
    log_floor: Option<LogId>,
}

/// What this member must stay away from while its data is in question.
#[derive(Debug, Clone, Copy)]
pub struct Fencing<'a, R: Runtime> {
    replica: &'a Replica<R>,
}

impl<R: Runtime> Replica<R> {
    pub fn fencing(&self) -> Fencing<'_, R> {
        Fencing { replica: self }
    }
}

impl<'a, R: Runtime> Fencing<'a, R> {
    fn parts(self) -> MutexGuard<'a, Parts> {
        self.replica.inner.fencing.parts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn fence(self) -> Option<Fence> {
        self.is_fenced().then(|| self.parts().fence.clone())?
    }

    pub fn is_fenced(self) -> bool {
        self.replica.inner.fencing.is_fenced.load(SeqCst)
    }

    /// A signal that is raised when the member is fenced.
    pub fn fenced(self) -> Stop {
        self.parts().signal.clone()
    }

    pub fn set_fence(self, fence: Option<Fence>) {
        let mut parts = self.parts();
        self.replica.inner.fencing.is_fenced.store(fence.is_some(), SeqCst);
        self.replica.inner.peers.withhold_snapshots(fence.is_some());
        match &fence {
            _ if fence == parts.fence => {}
            Some(Fence { reason, .. }) => {
                tracing::error!(reason, "the member is fenced; run `detcdctl doctor`");
                parts.signal.stop();
            }
            None => {
                tracing::warn!("the member is no longer fenced");
                parts.signal = Stop::default();
            }
        }
        parts.fence = fence;
        assert_eq!(parts.signal.is_stopped(), parts.fence.is_some(), "the signal shows the fence");
    }

    pub fn set_excluded(self, cause: Exclusion, is_excluded: bool) {
        self.change_part_in_raft(|parts| {
            parts.exclusions.retain(|it| *it != cause);
            parts.exclusions.extend(is_excluded.then_some(cause));
        });
    }

    /// Makes the member vote as if its log reached `floor`, and start no election.
    pub fn set_log_floor(self, floor: Option<LogId>) {
        self.change_part_in_raft(|parts| {
            let is_excluded = !parts.exclusions.is_empty();
            assert!(floor.is_none() || is_excluded, "a floor is set before the member may vote");
            parts.log_floor = floor;
        });
    }

    pub fn is_excluded_for(self, cause: Exclusion) -> bool {
        self.parts().exclusions.contains(&cause)
    }

    pub(crate) fn is_excluded(self) -> bool {
        self.replica.inner.fencing.is_excluded.load(SeqCst)
    }

    pub(crate) fn log_floor(self) -> Option<LogId> {
        self.parts().log_floor
    }

    fn change_part_in_raft(self, change: impl FnOnce(&mut Parts)) {
        let mut parts = self.parts();
        assert_eq!(
            self.is_excluded(),
            !parts.exclusions.is_empty(),
            "the flag shows the exclusions"
        );
        change(&mut parts);
        self.replica.inner.fencing.is_excluded.store(!parts.exclusions.is_empty(), SeqCst);
        let may_campaign = parts.exclusions.is_empty() && parts.log_floor.is_none();
        self.replica.inner.leadership.raft.runtime_config().elect(may_campaign);
        // That setting stops only the election timer. A failover, for example, does not wait for it.
        self.replica.inner.peers.withhold_vote_requests(!may_campaign);
    }
}
