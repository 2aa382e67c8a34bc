//! Collects the events that members report (observations), in chronological order.

use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use detcd_machine::{Applied, Command, Rejection, Requester};
use detcd_node::observer::{Observation, Observer};
use detcd_node::wal::DurableEnd;

use crate::disk::SimDisk;
use crate::memory::uncharged;
use crate::process::World;
use crate::trace::Value;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The simulated time since the start of the run.
    pub time: Duration,
    /// The number of the reporting member, counted from 1.
    pub member: usize,
    /// The number of starts of the member so far, including the current one.
    pub incarnation: u64,
    pub observation: Observation,
    /// What the simulator found wrong with the member's disk at the time of the observation, if anything.
    pub witness: Option<DiskFinding>,
}

/// A problem that the simulator finds when it compares a member's report with the member's disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DiskFinding {
    /// A power loss could remove data that the member reports as durable.
    AtRisk {
        file: String,
        /// The offset of the first byte that could be lost. 0 if the file's directory entry is not durable.
        from: u64,
    },
    /// The member starts on a damaged or replaced disk.
    Damaged,
}

/// The latest reported state of a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Status {
    pub starts: u64,
    pub term: u64,
    /// Whether the member runs and was leader in its latest report.
    pub is_leader: bool,
    pub applied: u64,
    pub revision: i64,
    pub digest: u64,
    /// The last durable log index.
    pub durable: u64,
    pub snapshots_installed: u64,
    /// When the member learned that the cluster has removed it.
    pub removed_at: Option<Duration>,
    /// Whether the member has ever reported `Observation::Started`.
    pub has_begun: bool,
    pub has_lost_disk: bool,
    /// Whether the member has ever reported a leader.
    pub has_known_leader: bool,
}

impl Status {
    pub fn is_removed(&self) -> bool {
        self.removed_at.is_some()
    }
}

/// Collects the events that members report. Clones share the same collection.
#[derive(Debug, Clone)]
pub struct Observed {
    world: World,
    inner: Arc<Mutex<Inner>>,
}

#[derive(Debug, Default)]
struct Inner {
    records: Vec<Record>,
    statuses: Vec<Status>,
    terms_with_leader: std::collections::BTreeSet<u64>,
    tolerates_violations: bool,
    samples_crashes: bool,
    /// The number of reads of the history for watchers, and the member that began the last one.
    history_reads: (u64, usize),
    /// The tasks that wait for the next record or the next read of the history.
    waiting: Vec<Waker>,
}

impl Observed {
    pub(super) fn new(world: World) -> Self {
        Self { world, inner: Arc::default() }
    }

    /// Adds the status of a new member, which gets the next number.
    pub(super) fn seat(&self) {
        self.inner().statuses.push(Status::default());
    }

    /// Lets members go on when a peer breaks Raft's rules, for tests that break them on purpose.
    pub fn tolerate_violations(&self) {
        self.inner().tolerates_violations = true;
    }

    /// Makes each member's disk [sample crashes](SimDisk::sample_crashes) once the member has started.
    pub fn sample_crashes(&self) {
        self.inner().samples_crashes = true;
    }

    /// All observations except the first `skip`.
    pub fn records_from(&self, skip: usize) -> Vec<Record> {
        self.inner().records.iter().skip(skip).cloned().collect()
    }

    /// Passes all observations except the first `skip` to `look`. Holds the lock, so `look` must not call back into
    /// `self`.
    pub fn look_from<T>(&self, skip: usize, look: impl FnOnce(&[Record]) -> T) -> T {
        let inner = self.inner();
        look(inner.records.get(skip..).unwrap_or_default())
    }

    /// Waits for the next observation that `is_wanted` accepts. Returns at the simulated time of that observation.
    pub async fn next(&self, is_wanted: impl Fn(&Record) -> bool) -> Record {
        let mut seen = self.inner().records.len();
        poll_fn(|task| {
            let mut inner = self.inner();
            if let Some(record) = inner.records[seen..].iter().find(|record| is_wanted(record)) {
                return Poll::Ready(record.clone());
            }
            seen = inner.records.len();
            inner.waiting.push(task.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Waits until a member begins to read past events for a lagging watcher, and returns that member.
    pub async fn next_history_read(&self) -> usize {
        let (seen, _) = self.inner().history_reads;
        poll_fn(|task| {
            let mut inner = self.inner();
            let (count, member) = inner.history_reads;
            if count > seen {
                return Poll::Ready(member);
            }
            inner.waiting.push(task.waker().clone());
            Poll::Pending
        })
        .await
    }

    pub fn status(&self, member: usize) -> Status {
        self.inner().statuses[member - 1]
    }

    /// Number of terms with a leader.
    pub fn elections(&self) -> u64 {
        self.inner().terms_with_leader.len() as u64
    }

    pub fn snapshots_installed(&self) -> u64 {
        self.inner().statuses.iter().map(|status| status.snapshots_installed).sum()
    }

    pub(super) fn started(&self, member: usize) {
        let status = &mut self.inner().statuses[member - 1];
        status.starts += 1;
        // Clears the flag here, because a member that lost power could not report the end of its leadership.
        status.is_leader = false;
    }

    pub(super) fn ended(&self, member: usize) {
        self.inner().statuses[member - 1].is_leader = false;
    }

    pub(super) fn failed(&self, member: usize, reason: &str) {
        let incarnation = self.status(member).starts;
        self.record(member, incarnation, Observation::Failed { reason: reason.to_owned() }, None);
    }

    /// Records that the cluster has removed the member, which then exits.
    pub(super) fn removed(&self, member: usize) {
        self.world.trace().event("removed", &[("member", Value::from(member as u64))]);
        let now = self.world.true_time();
        self.inner().statuses[member - 1].removed_at.get_or_insert(now);
    }

    pub(super) fn lost_disk(&self, member: usize) {
        self.inner().statuses[member - 1].has_lost_disk = true;
    }

    /// Creates the observer for the current process of a member. Some observations are compared with the content of
    /// `disk`.
    pub(super) fn observer(&self, member: usize, disk: SimDisk) -> Arc<dyn Observer> {
        let incarnation = self.status(member).starts;
        Arc::new(Ear { observed: self.clone(), member, incarnation, disk })
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(
        &self,
        member: usize,
        incarnation: u64,
        observation: Observation,
        disk: Option<&SimDisk>,
    ) {
        self.trace(member, &observation);
        let time = self.world.true_time();
        let mut inner = self.inner();
        if inner.statuses[member - 1].starts != incarnation {
            // The observation comes from a killed process whose tasks are not dropped yet.
            return;
        }
        if let Observation::Role { term, is_leader: true, .. } = observation {
            inner.terms_with_leader.insert(term);
        }
        let has_lost_disk = inner.statuses[member - 1].has_lost_disk;
        let witness = disk.and_then(|disk| look(disk, has_lost_disk, &observation));
        if let (Observation::Started { .. }, Some(disk), None) = (&observation, disk, &witness)
            && inner.samples_crashes
        {
            disk.sample_crashes();
        }
        update(&mut inner.statuses[member - 1], &observation);
        inner.records.push(Record { time, member, incarnation, observation, witness });
        inner.waiting.drain(..).for_each(Waker::wake);
    }

    fn trace(&self, member: usize, observation: &Observation) {
        let (trace, member) = (self.world.trace(), || ("member", Value::from(member as u64)));
        let one = |kind, name, value: u64| trace.event(kind, &[member(), (name, value.into())]);
        let two = |kind, fields: [(&'static str, u64); 2]| {
            let [a, b] = fields.map(|(name, value)| (name, Value::from(value)));
            trace.event(kind, &[member(), a, b]);
        };
        match *observation {
            Observation::Role { term, is_leader, .. } => {
                two("role", [("term", term), ("leads", is_leader.into())]);
            }
            Observation::Applied { index, digest, .. } => {
                two("applied", [("index", index), ("digest", digest)]);
            }
            Observation::Restored { index, digest, .. } => {
                two("restored", [("index", index), ("digest", digest)]);
            }
            Observation::SnapshotInstalled { index, .. } => one("installed", "index", index),
            Observation::Started { applied, .. } => one("started", "applied", applied),
            Observation::Durable { index, .. } => one("durable", "index", index),
            // These observations are not traced. They are frequent, and the other events are enough to detect a
            // difference between two runs.
            Observation::Appended { .. }
            | Observation::Committed { .. }
            | Observation::ReadBegun
            | Observation::ReadGranted { .. }
            | Observation::ReadAsked
            | Observation::ReadAnswered { .. } => {}
            Observation::Truncated { index, .. } => one("truncated", "index", index),
            Observation::Acknowledged { term, leader } => {
                two("acknowledged", [("term", term), ("leader", leader)]);
            }
            Observation::SnapshotBuilt { index, .. } | Observation::Purged { index, .. } => {
                one("snapshot", "index", index);
            }
            Observation::Membership { index, .. } => one("membership", "index", index),
            Observation::Voted { term, candidate } => {
                two("voted", [("term", term), ("candidate", candidate)]);
            }
            Observation::Failed { ref reason } => {
                trace.event("failed", &[member(), ("reason", Value::Text(reason))]);
            }
        }
    }
}

fn update(status: &mut Status, observation: &Observation) {
    match observation {
        Observation::Role { term, leader, is_leader, .. } => {
            status.has_known_leader |= leader.is_some();
            status.term = *term;
            status.is_leader = *is_leader;
        }
        Observation::Applied { index, revision, digest, .. }
        | Observation::Restored { index, revision, digest, .. } => {
            status.applied = *index;
            status.revision = *revision;
            status.digest = *digest;
        }
        Observation::SnapshotInstalled { index, revision, digest, .. } => {
            status.applied = *index;
            status.revision = *revision;
            status.digest = *digest;
            status.snapshots_installed += 1;
        }
        Observation::Durable { index, .. } | Observation::Truncated { index, .. } => {
            status.durable = *index;
        }
        Observation::Started { .. } => status.has_begun = true,
        Observation::Membership { .. }
        | Observation::Voted { .. }
        | Observation::Acknowledged { .. }
        | Observation::Appended { .. }
        | Observation::Committed { .. }
        | Observation::ReadBegun
        | Observation::ReadGranted { .. }
        | Observation::ReadAsked
        | Observation::ReadAnswered { .. }
        | Observation::SnapshotBuilt { .. }
        | Observation::Purged { .. } => {}
        Observation::Failed { .. } => status.is_leader = false,
    }
}

/// Compares an observation with the state of the disk, and returns the contradiction, if any.
fn look(disk: &SimDisk, has_lost_disk: bool, observation: &Observation) -> Option<DiskFinding> {
    match observation {
        Observation::Started { .. } if has_lost_disk || disk.is_damaged() => {
            Some(DiskFinding::Damaged)
        }
        // A member that has rejoined abstains, and has no entry beyond the copied state.
        Observation::Started { vote: Some(vote), applied: applied @ 1.., last_log, .. }
            if vote.candidate == 0 && applied == last_log && disk.counters().writes_astray > 0 =>
        {
            Some(DiskFinding::Damaged)
        }
        // Skips members whose disk was erased, because their reports may still describe the old disk.
        Observation::Durable { reach, .. } if !has_lost_disk => at_risk(disk, reach),
        _ => None,
    }
}

/// Checks whether a power loss could remove log data that the member reports as durable. `reach` is the end of the
/// durable data, so all earlier log files must be completely durable.
fn at_risk(disk: &SimDisk, reach: &DurableEnd) -> Option<DiskFinding> {
    let is_before = |name: &String| {
        name.starts_with("wal-") && name.ends_with(".log") && name.as_str() < &*reach.file
    };
    let before = disk.names().into_iter().filter(is_before).map(|name| (name, u64::MAX));
    let mut all = before.chain([(reach.file.to_string(), reach.bytes)]);
    all.find_map(|(file, bytes)| {
        disk.at_risk(&file, bytes).map(|from| DiskFinding::AtRisk { file, from })
    })
}

struct Ear {
    observed: Observed,
    member: usize,
    incarnation: u64,
    disk: SimDisk,
}

impl Observer for Ear {
    fn observe(&self, mut observation: Observation) {
        // Copies the bytes, because a record lives until the end of the run and would otherwise keep the member's
        // buffer allocated.
        let own = |bytes: &Bytes| uncharged(|| Bytes::copy_from_slice(bytes));
        match &mut observation {
            Observation::Applied { command, .. } => *command = own(command),
            Observation::Durable { reach, .. } => {
                reach.file = uncharged(|| Arc::from(&*reach.file))
            }
            _ => {}
        }
        uncharged(|| {
            self.observed.record(self.member, self.incarnation, observation, Some(&self.disk));
        });
    }

    /// Erases the recorded command if the member refused a lease request for its authentication. The checkers would
    /// otherwise conclude from the log that the lease was granted or revoked.
    fn command_applied(&self, _by: &Requester, command: &Command, applied: &Applied) {
        if matches!(command, Command::Lease(_))
            && matches!(applied.outcome, Err(Rejection::Auth(_)))
            && let Some(record) = self.observed.inner().records.last_mut()
            && (record.member, record.incarnation) == (self.member, self.incarnation)
            && let Observation::Applied { command, .. } = &mut record.observation
        {
            uncharged(|| *command = Bytes::new());
        }
    }

    fn history_read(&self) {
        let mut inner = self.observed.inner();
        inner.history_reads = (inner.history_reads.0 + 1, self.member);
        uncharged(|| inner.waiting.drain(..).for_each(Waker::wake));
    }

    /// A real member logs this and goes on. Between simulated members it is a bug, so it ends the run like a panic.
    fn peer_violated_raft(&self, peer: u64, reason: &str) {
        let is_tolerated = self.observed.inner().tolerates_violations;
        assert!(is_tolerated, "member {peer:x} broke Raft's rules: {reason}");
    }
}
