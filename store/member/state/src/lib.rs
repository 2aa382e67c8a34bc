//! The applied state of a member. The state machine keeps the key index in memory, and the storage holds the rows. A
//! row is one version of a key, or its tombstone.
//!
//! Only the task that applies log entries adds rows; any number of tasks may read. No lock is held across an await. New
//! rows are handed to the storage before the lock on the key index is released. So a reader that finds a revision in
//! the key index also finds its row.
//!
//! Log entries arrive here already decoded, so this package is independent of Raft and gRPC.

mod apply;
mod compaction;
mod deferred;
mod fingerprints;
mod generation;
mod hash;
mod history;
mod history_usage;
mod indexed_events;
mod key_values;
mod lineage;
mod lists;
mod loaded_index;
mod meter;
mod prefix_usage;
mod read;
mod read_txn;
mod replaced_rows;
mod space;
mod tickets;
mod unavailable;
mod value_sort;
mod watermark;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use bytes::Bytes;
use detcd_config::Sizes;
use detcd_machine::{Applied, Machine};
use detcd_runtime::Runtime;
use detcd_storage::{self as storage, LastApplied, Storage};
use detcd_wal::Position;
use tokio::sync::Notify;

use self::fingerprints::Fingerprints;
use self::watermark::Watermark;

pub use self::deferred::Deferred;
pub use self::fingerprints::CheckProgress;
pub use self::generation::Generation;
pub use self::hash::HashAnswer;
pub use self::history::StateHistory;
pub use self::history_usage::HistoryUsage;
pub use self::key_values::KeyValues;
pub use self::lineage::{ClusterHistory, Lineage};
pub use self::lists::ListReader;
pub use self::loaded_index::LoadedIndex;
pub use self::meter::StateMeter;
pub use self::prefix_usage::PrefixUsage;
pub use self::read::{ChargedRange, Delivery, RangeAnswer, ReadError};
pub use self::space::Space;
pub use self::tickets::{Ticket, Tickets};
pub use self::unavailable::Unavailable;
pub use detcd_convert::Answer;

/// How often a waiting reader checks whether a snapshot installation has finished.
const REPLACING_POLL: Duration = Duration::from_millis(10);

pub struct State<R: Runtime> {
    core: RwLock<Core>,
    /// A copy from `core`. Heartbeats need it, and must not wait while a large command holds that lock.
    cluster_history: Mutex<Arc<ClusterHistory>>,
    /// Likewise a copy from `core`, by member id.
    generations: Mutex<BTreeMap<u64, u64>>,
    storage: Storage<R>,
    hash_passes: hash::Passes,
    /// Revisions that readers are using, with the number of readers. Compaction keeps the rows of these revisions.
    pins: Mutex<BTreeMap<i64, usize>>,
    applied: Watermark<u64>,
    /// Compaction has removed the superseded rows up to this revision.
    compacted: Watermark<i64>,
    compaction: Arc<Notify>,
    check_begun: Notify,
    meter: StateMeter,
    tickets: Tickets,
    space: Space,
}

/// The fields that must change together, and are therefore protected by one lock.
struct Core {
    machine: Machine,
    /// The last applied entry and the membership. Every database commit stores them together with the changed data.
    last_applied: LastApplied,
    fingerprints: Fingerprints,
    /// Incremented when a snapshot begins to replace the state. A read that sees the value change starts over.
    epoch: u64,
    /// `true` while a snapshot is being installed. `machine` and the storage may then contain different states.
    replacing: bool,
    /// Whether further entries are refused.
    closed: bool,
}

impl<R: Runtime> State<R> {
    /// Loads the state from storage.
    pub async fn restore(storage: Storage<R>) -> Result<Arc<Self>, storage::Error> {
        let machine = storage.restore().await?;
        Ok(Self::new(storage, machine))
    }

    fn new(storage: Storage<R>, machine: Machine) -> Arc<Self> {
        let last_applied = storage.durable().unwrap_or_default();
        let applied = Watermark::new(last_applied.position.index);
        let fingerprints = Fingerprints::of(&machine);
        Arc::new(Self {
            generations: Mutex::new(Generation::all(&machine)),
            check_begun: Notify::new(),
            cluster_history: Mutex::new(Arc::new(ClusterHistory::of(&machine))),
            core: RwLock::new(Core {
                machine,
                last_applied,
                fingerprints,
                epoch: 0,
                replacing: false,
                closed: false,
            }),
            storage,
            hash_passes: hash::Passes::default(),
            pins: Mutex::default(),
            applied,
            compacted: Watermark::new(-1),
            compaction: Arc::new(Notify::new()),
            meter: StateMeter::default(),
            tickets: Tickets::default(),
            space: Space::default(),
        })
    }

    pub fn storage(&self) -> &Storage<R> {
        &self.storage
    }

    /// Number of running reads that have pinned a revision against compaction.
    pub fn reader_count(&self) -> usize {
        self.pins.lock().expect("no panic happens while the lock is held").values().sum()
    }

    /// Whether a received snapshot is replacing the state.
    pub fn is_replacing(&self) -> bool {
        self.read_core().replacing
    }

    pub fn meter(&self) -> &StateMeter {
        &self.meter
    }

    pub fn tickets(&self) -> &Tickets {
        &self.tickets
    }

    /// The name and the amount of each resource that running requests use. All amounts are 0 on an idle member.
    pub fn held(&self) -> [(&'static str, usize); 2] {
        let pins = self.pins.lock().expect("no panic happens while the lock is held").len();
        [("pinned revisions", pins), ("tickets of forwarded commands", self.tickets.count())]
    }

    pub fn space(&self) -> &Space {
        &self.space
    }

    fn sizes(&self) -> Sizes {
        self.storage.options().sizes
    }

    /// The last applied entry and the membership.
    pub fn last_applied(&self) -> LastApplied {
        self.read_core().last_applied.clone()
    }

    #[deprecated(note = "use `last_applied`")]
    pub fn mark(&self) -> LastApplied {
        self.last_applied()
    }

    pub fn with_machine<T>(&self, read: impl FnOnce(&Machine) -> T) -> T {
        read(&self.read_core().machine)
    }

    /// Calls `read` with the state machine and its last applied entry, both read under one lock.
    pub fn with_last_applied<T>(&self, read: impl FnOnce(&Machine, &LastApplied) -> T) -> T {
        let core = self.read_core();
        read(&core.machine, &core.last_applied)
    }

    #[deprecated(note = "use `with_last_applied`")]
    pub fn with_mark<T>(&self, read: impl FnOnce(&Machine, &LastApplied) -> T) -> T {
        self.with_last_applied(read)
    }

    pub fn cluster_history(&self) -> Arc<ClusterHistory> {
        self.cluster_history.lock().expect("no panic happens while the lock is held").clone()
    }

    /// The generation of the member's data directory, according to the applied entries.
    pub fn generation(&self, member: u64) -> u64 {
        let generations = self.generations.lock().expect("no panic happens while the lock is held");
        generations.get(&member).copied().unwrap_or(0)
    }

    fn copy_cluster_history(&self, machine: &Machine) {
        *self.generations.lock().expect("no panic happens while the lock is held") =
            Generation::all(machine);
        let history = Arc::new(ClusterHistory::of(machine));
        *self.cluster_history.lock().expect("no panic happens while the lock is held") = history;
    }

    pub fn applied_index(&self) -> u64 {
        self.applied.get()
    }

    /// Waits until the entry at `index` is applied.
    pub async fn applied(&self, index: u64) {
        self.applied.reached(index).await;
    }

    /// Waits until no snapshot is being installed, and returns the current epoch. After reading, the caller must pass
    /// the epoch to [`is_still`](Self::is_still) to check that no snapshot has replaced the state in the meantime.
    async fn settled(&self) -> u64 {
        loop {
            {
                let core = self.read_core();
                if !core.replacing {
                    return core.epoch;
                }
            }
            R::sleep(REPLACING_POLL).await;
        }
    }

    fn is_still(&self, epoch: u64) -> bool {
        self.read_core().epoch == epoch
    }

    fn read_core(&self) -> std::sync::RwLockReadGuard<'_, Core> {
        self.core.read().expect("no panic happens while the lock is held")
    }

    fn write_core(&self) -> std::sync::RwLockWriteGuard<'_, Core> {
        self.core.write().expect("no panic happens while the lock is held")
    }
}

/// The effect of a log entry on the state.
pub enum Step<'a> {
    /// An entry without content, such as the first of a term.
    Blank,
    Membership(MembershipStep),
    /// A command with its requester.
    Command(&'a detcd_machine::Requester, &'a detcd_machine::Command),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MembershipStep {
    /// The encoded membership with the log id of its entry.
    pub membership: Bytes,
    /// Ids of the members that this entry removes from the cluster.
    pub removed: Vec<u64>,
}

#[derive(Debug)]
pub struct Advanced {
    pub position: Position,
    pub revision: i64,
    pub digest: u64,
    /// The result, if the entry was a command.
    pub applied: Option<Applied>,
}
