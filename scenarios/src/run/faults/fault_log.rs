//! Records the faults of a run, with their targets, starts and ends.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use sim::World;

use crate::run::shared::Shared;

/// The kind of target that a fault hits. The timeline on the report page has a lane for each kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// Links between hosts.
    Network,
    Disk,
    Process,
}

/// What stopped a member's process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outage {
    Killed,
    PowerLoss,
    PowerLossInCall {
        /// The description of the disk call.
        call: String,
    },
    DiskLoss,
    /// The process still exists and continues later.
    Paused,
    /// The process stopped on request.
    ShutDown,
}

impl Display for Outage {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Killed => out.write_str("killed"),
            Self::ShutDown => out.write_str("shut down"),
            Self::PowerLoss => out.write_str("power lost"),
            Self::PowerLossInCall { call } => write!(out, "power lost in {call}"),
            Self::DiskLoss => out.write_str("disk lost"),
            Self::Paused => out.write_str("paused"),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FaultRecord {
    pub from: Duration,
    /// When the fault ended. `None` while it is active.
    pub to: Option<Duration>,
    pub place: Place,
    /// The affected member. `None` if the fault affects links, or if only `text` names the member.
    pub member: Option<usize>,
    /// How the fault stopped the member's process. `None` if it stopped no process.
    pub outage: Option<Outage>,
    /// The description that reports and logs show.
    pub text: String,
}

impl FaultRecord {
    /// The member whose process this fault terminated, if any. A pause does not count.
    pub fn ended(&self) -> Option<usize> {
        self.member.filter(|_| self.outage.as_ref().is_some_and(|outage| *outage != Outage::Paused))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FaultId(usize);

/// A property of a disk, clock or link. A new fault of the same property ends the previous fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Slot {
    /// The delay of a member's syncs.
    Stall(usize),
    /// The speed of a member's disk.
    Slowness(usize),
    /// The free space on a member's disk.
    Room(usize),
    /// The delays of a member's blocking work.
    Preemption(usize),
    /// The rate of a member's clock.
    Rate(usize),
    /// The quality of the link between two members, the lower number first. If the second number is 0, the links
    /// between a member and all clients.
    Link(usize, usize),
}

/// What ends a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum EndCondition {
    /// The fault ends when its target is repaired, for example when a member restarts.
    Place,
    /// The fault ends by itself, or when `healing::cure` repairs all disks, clocks and links.
    Cure(Option<Slot>),
    /// The fault ends only by itself. Healing the cluster does not end it.
    Itself,
}

/// All faults of a run in the order of their starts.
#[derive(Debug, Default)]
struct FaultHistory {
    faults: Vec<FaultRecord>,
    /// The active faults.
    open: BTreeMap<FaultId, EndCondition>,
}

impl FaultHistory {
    fn begin(&mut self, fault: FaultRecord, hold: EndCondition) -> FaultId {
        if let EndCondition::Cure(Some(_)) = hold {
            self.end_those(fault.from, |_, _, other| other == hold);
        }
        let id = FaultId(self.faults.len());
        self.faults.push(fault);
        self.open.insert(id, hold);
        id
    }

    fn lasts(&self, id: FaultId) -> bool {
        self.open.contains_key(&id)
    }

    fn end(&mut self, id: FaultId, now: Duration) {
        self.end_those(now, |other, _, _| other == id);
    }

    /// Ends the active faults of a target that has been repaired.
    fn end_place(&mut self, place: Place, member: Option<usize>, now: Duration) {
        self.end_those(now, |_, fault, hold| {
            hold == EndCondition::Place && fault.place == place && fault.member == member
        });
    }

    fn end_curable(&mut self, now: Duration) {
        self.end_those(now, |_, _, hold| matches!(hold, EndCondition::Cure(_)));
    }

    fn end_those(
        &mut self,
        now: Duration,
        are_meant: impl Fn(FaultId, &FaultRecord, EndCondition) -> bool,
    ) {
        let faults = &mut self.faults;
        self.open.retain(|id, hold| {
            let is_over = are_meant(*id, &faults[id.0], *hold);
            if is_over {
                faults[id.0].to = Some(now);
            }
            !is_over
        });
    }
}

/// Records faults with the current time, and writes them to the trace. Clones share the records.
#[derive(Debug, Clone)]
pub(crate) struct FaultLog {
    world: World,
    history: Shared<FaultHistory>,
}

impl FaultLog {
    pub(crate) fn new(world: &World) -> Self {
        Self { world: world.clone(), history: Shared::default() }
    }

    /// All faults after the first `skip`.
    pub(crate) fn from(&self, skip: usize) -> Vec<FaultRecord> {
        self.history.lock().faults.iter().skip(skip).cloned().collect()
    }

    pub(crate) fn count(&self) -> usize {
        self.history.lock().faults.len()
    }

    /// Records a fault that ends with the repair of its target.
    pub(crate) fn begin(&self, place: Place, member: Option<usize>, text: String) -> FaultId {
        let fault = self.fault(place, member, text);
        self.history.lock().begin(fault, EndCondition::Place)
    }

    /// Records that a member's process stopped. The fault ends when the process runs again.
    pub(crate) fn begin_outage(&self, member: usize, outage: Outage) {
        let fault = self.fault(Place::Process, Some(member), outage.to_string());
        let fault = FaultRecord { outage: Some(outage), ..fault };
        self.history.lock().begin(fault, EndCondition::Place);
    }

    /// Records a fault that ends by itself or when the cluster is healed.
    pub(crate) fn begin_curable(
        &self,
        place: Place,
        member: Option<usize>,
        slot: Option<Slot>,
        text: String,
    ) -> FaultId {
        let fault = self.fault(place, member, text);
        self.history.lock().begin(fault, EndCondition::Cure(slot))
    }

    /// Records a fault that healing the cluster does not end.
    pub(crate) fn begin_incurable(&self, place: Place, text: String) -> FaultId {
        let fault = self.fault(place, None, text);
        self.history.lock().begin(fault, EndCondition::Itself)
    }

    /// Records a fault without a duration, which ends as soon as it begins.
    pub(crate) fn blink(&self, place: Place, text: String) {
        let fault = self.fault(place, None, text);
        self.history.lock().faults.push(FaultRecord { to: Some(fault.from), ..fault });
    }

    fn fault(&self, place: Place, member: Option<usize>, text: String) -> FaultRecord {
        self.world.trace().event("fault", &[("text", text.as_str().into())]);
        tracing::info!(target: "scenario", member, "{text}");
        FaultRecord { from: self.world.true_time(), to: None, place, member, outage: None, text }
    }

    /// Logs an event that is not a fault.
    pub(crate) fn note(&self, text: &str) {
        self.world.trace().event("note", &[("text", text.into())]);
        tracing::info!(target: "scenario", "{text}");
    }

    pub(crate) fn lasts(&self, fault: FaultId) -> bool {
        self.history.lock().lasts(fault)
    }

    /// Whether `is_meant` accepts an active fault. Its second argument tells whether the fault degrades a disk, a
    /// clock, a link or a process, as opposed to stopping or cutting it.
    pub(crate) fn any_active(&self, is_meant: impl Fn(&FaultRecord, bool) -> bool) -> bool {
        let history = self.history.lock();
        let mut open = history.open.iter();
        open.any(|(id, hold)| is_meant(&history.faults[id.0], *hold != EndCondition::Place))
    }

    /// Whether a new fault in `slot` would replace an active fault.
    pub(crate) fn is_occupied(&self, slot: Slot) -> bool {
        self.history.lock().open.values().any(|hold| *hold == EndCondition::Cure(Some(slot)))
    }

    pub(crate) fn end(&self, fault: FaultId) {
        let now = self.world.true_time();
        self.history.lock().end(fault, now);
    }

    pub(crate) fn end_curable(&self) {
        let now = self.world.true_time();
        self.history.lock().end_curable(now);
    }

    /// Records that a target was repaired, which ends its active faults.
    pub(crate) fn end_place(&self, place: Place, member: Option<usize>) {
        let now = self.world.true_time();
        self.history.lock().end_place(place, member, now);
    }
}

#[cfg(test)]
mod tests {
    use super::EndCondition::Cure;
    use super::*;

    fn fault(from: u64, place: Place, member: Option<usize>) -> FaultRecord {
        let from = Duration::from_secs(from);
        FaultRecord { from, to: None, place, member, outage: None, text: String::new() }
    }

    fn spans(history: &FaultHistory) -> Vec<(u64, Option<u64>)> {
        let seconds = |fault: &FaultRecord| (fault.from.as_secs(), fault.to.map(|to| to.as_secs()));
        history.faults.iter().map(seconds).collect()
    }

    #[test]
    fn a_repair_ends_only_the_faults_that_it_covers() {
        let mut history = FaultHistory::default();
        history.begin(fault(1, Place::Network, None), EndCondition::Place);
        history.begin(fault(2, Place::Network, None), Cure(Some(Slot::Link(1, 2))));
        history.begin(fault(3, Place::Network, None), EndCondition::Itself);
        history.begin(fault(4, Place::Process, Some(1)), EndCondition::Place);
        history.end_place(Place::Network, None, Duration::from_secs(5));
        assert_eq!(spans(&history), [(1, Some(5)), (2, None), (3, None), (4, None)]);
        history.end_curable(Duration::from_secs(6));
        assert_eq!(spans(&history), [(1, Some(5)), (2, Some(6)), (3, None), (4, None)]);
    }

    #[test]
    fn faults_end_independently_and_keep_their_first_end_time() {
        let mut history = FaultHistory::default();
        let one = history.begin(fault(1, Place::Disk, Some(1)), Cure(None));
        let other = history.begin(fault(1, Place::Disk, Some(1)), Cure(None));
        history.end(other, Duration::from_secs(3));
        assert!(history.lasts(one) && !history.lasts(other));
        history.end_curable(Duration::from_secs(4));
        history.end(one, Duration::from_secs(9));
        assert_eq!(spans(&history), [(1, Some(4)), (1, Some(3))]);
    }

    #[test]
    fn a_new_fault_ends_the_previous_fault_of_the_same_property() {
        let mut history = FaultHistory::default();
        let slow = |member| Some(Slot::Slowness(member));
        let first = history.begin(fault(1, Place::Disk, Some(1)), Cure(slow(1)));
        history.begin(fault(2, Place::Disk, Some(2)), Cure(slow(2)));
        history.begin(fault(3, Place::Disk, Some(1)), Cure(slow(1)));
        assert!(!history.lasts(first));
        assert_eq!(spans(&history), [(1, Some(3)), (2, None), (3, None)]);
    }
}
