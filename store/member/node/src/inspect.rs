//! Reads the state of a running member: its Raft, log, keys and watchers.
//!
//! This is for programs that run the member in their own process, such as the simulator. Reading changes nothing and
//! never waits.

use std::sync::Arc;

use detcd_budget::Budget;
use detcd_machine::LiveKey;
use detcd_raft::raft_status::RaftStatus;
use detcd_raft::{Raft, codec};
use detcd_runtime::Runtime;
use detcd_state::State;
use detcd_wal as wal;
use detcd_watch::{Counts, Hub, WatcherStatus};
use openraft_rt::WatchReceiver;

/// A read-only handle to a member's internal state. It keeps parts of the member alive, so drop it when the member
/// stops.
#[derive(Clone)]
pub struct Inspector<R: Runtime> {
    pub(crate) raft: Raft<R>,
    pub(crate) log: wal::Log<R>,
    pub(crate) state: Arc<State<R>>,
    pub(crate) hub: Hub,
    pub(crate) budget: Budget,
}

/// The state of a member at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct View {
    pub raft: RaftStatus,
    /// The last durable log index.
    pub durable: Option<u64>,
    /// The last index that was purged from the log files. Raft may report another value for a moment.
    pub log_purged: Option<u64>,
    /// Number of log files.
    pub log_segments: usize,
    pub revision: i64,
    /// The oldest readable revision.
    pub compact_revision: i64,
    /// Number of keys, including deleted keys with history.
    pub known_keys: usize,
    /// The first `keys_max` live keys.
    pub keys: Vec<LiveKey>,
    pub live_keys: usize,
    pub leases: usize,
    /// All watchers, sorted by stream and `watch_id`.
    pub watchers: Vec<WatcherStatus>,
    /// Number of open watch streams.
    pub watch_streams: usize,
    /// Approximate size of the messages in the queues of all watch streams.
    pub queued_bytes: usize,
}

impl<R: Runtime> Inspector<R> {
    /// The name and the amount of each resource that clients and requests use. Empty on an idle member without clients.
    pub fn held(&self) -> Vec<(&'static str, usize)> {
        let Counts { streams, synced, unsynced } = self.hub.counts();
        let watches = [("watch streams", streams), ("watchers", synced + unsynced)];
        let all = self.budget.held().into_iter().chain(self.state.held()).chain(watches);
        all.filter(|(_, amount)| *amount > 0).collect()
    }

    /// On a leader: the id of each member, and the last entry that the leader counts as stored there.
    pub fn matched(&self) -> Vec<(u64, wal::Position)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let members = metrics.replication.iter().flatten();
        members.filter_map(|(id, matched)| Some((*id, codec::position((*matched)?)))).collect()
    }

    /// Reads the state, with at most `keys_max` keys.
    pub fn look(&self, keys_max: usize) -> View {
        let raft = RaftStatus::of(&self.raft);
        let (durable, watchers) = (self.log.durable(), self.hub.watchers());
        let log_purged = self.log.purged().map(|position| position.index);
        let log_segments = self.log.segments();
        let (watch_streams, queued_bytes) = (self.hub.counts().streams, self.hub.queued_bytes());
        self.state.with_machine(|machine| View {
            raft,
            durable,
            log_purged,
            log_segments,
            revision: machine.revision(),
            compact_revision: machine.compact_revision(),
            known_keys: machine.key_count(),
            keys: machine.live_keys(keys_max),
            live_keys: machine.live_key_count(),
            leases: machine.leases().len(),
            watchers,
            watch_streams,
            queued_bytes,
        })
    }
}

#[deprecated(note = "use `Inspector`")]
pub type Window<R> = Inspector<R>;
