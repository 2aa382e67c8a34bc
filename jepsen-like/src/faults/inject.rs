//! Injects the faults of a schedule into a cluster, and ends them.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::Duration;

use super::{Fault, Schedule, Step, links};
use crate::cluster::{Cluster, Disk, Link, MemberState};

/// Tracks the active faults of a schedule. Faults may overlap: a member or a link recovers when
/// none of its faults is active any more.
#[derive(Debug)]
pub(crate) struct Injector {
    steps: Vec<Step>,
    moments: VecDeque<Moment>,
    /// Active faults by the index of their step.
    active: BTreeMap<usize, Fault>,
}

/// The time at which a scheduled fault begins or ends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Moment {
    at: Duration,
    /// The index of the fault in the schedule's `steps`.
    pub(crate) step: usize,
    pub(crate) begins: bool,
}

/// The combined effect of the active faults on a running member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Condition {
    is_paused: bool,
    disk: Disk,
}

impl Injector {
    pub(crate) fn new(schedule: Schedule) -> Self {
        let both = |(step, of): (usize, &Step)| {
            [
                Moment { at: of.at, step, begins: true },
                Moment { at: of.at + of.lasting, step, begins: false },
            ]
        };
        let mut moments: Vec<Moment> = schedule.steps.iter().enumerate().flat_map(both).collect();
        moments.sort_by_key(|moment| moment.at);
        Self { steps: schedule.steps, moments: moments.into(), active: BTreeMap::new() }
    }

    /// When the next fault begins or ends, relative to the start of the schedule. `None` once the schedule is over.
    pub(crate) fn next(&self) -> Option<Duration> {
        self.moments.front().map(|moment| moment.at)
    }

    /// The fault at index `step` of the schedule.
    ///
    /// # Panics
    ///
    /// If there is no such step.
    pub(crate) fn fault(&self, step: usize) -> &Fault {
        &self.steps[step].fault
    }

    /// Starts or ends the next fault of the schedule at once, without waiting for its time. Returns `None` once the
    /// schedule is over.
    pub(crate) async fn advance(&mut self, cluster: &mut Cluster) -> io::Result<Option<Moment>> {
        let Some(moment) = self.moments.pop_front() else { return Ok(None) };
        let fault = self.steps[moment.step].fault.clone();
        if moment.begins {
            self.active.insert(moment.step, fault.clone());
        } else {
            self.active.remove(&moment.step);
        }
        self.set_links(cluster);
        for number in cluster.numbers() {
            if moment.begins {
                strike(&fault, cluster, number).await;
            }
            self.settle(cluster, number).await?;
        }
        Ok(Some(moment))
    }

    /// Ends all active faults.
    pub(crate) async fn heal(&mut self, cluster: &mut Cluster) -> io::Result<()> {
        self.active.clear();
        self.set_links(cluster);
        for number in cluster.numbers() {
            self.settle(cluster, number).await?;
        }
        Ok(())
    }

    pub(crate) fn has_active_fault(&self) -> bool {
        !self.active.is_empty()
    }

    /// Whether an active fault keeps a member down.
    pub(crate) fn holds_down(&self, member: usize) -> bool {
        condition(self.active.values(), member).is_none()
    }

    fn set_links(&self, cluster: &Cluster) {
        for from in cluster.numbers() {
            for to in cluster.numbers().filter(|to| *to != from) {
                cluster.network().set(from, to, link(self.active.values(), from, to));
            }
        }
    }

    /// Sets a member's clock, and starts, restarts, pauses or resumes it, so that its state matches the active faults.
    async fn settle(&self, cluster: &mut Cluster, number: usize) -> io::Result<()> {
        cluster.member(number).set_clock_offset(clock_offset(self.active.values(), number))?;
        let Some(wanted) = condition(self.active.values(), number) else { return Ok(()) };
        let member = cluster.member(number);
        let is_leaving = member.state() == MemberState::Stopping;
        if is_leaving || (member.state() != MemberState::Down && member.disk() != wanted.disk) {
            member.stop().await;
        }
        cluster.start_on(number, wanted.disk)?;
        let member = cluster.member(number);
        if wanted.is_paused {
            member.pause()
        } else {
            member.resume()
        }
        Ok(())
    }
}

/// Applies the immediate effect of a fault, such as a kill. `Injector::settle` applies the lasting
/// effect.
async fn strike(fault: &Fault, cluster: &mut Cluster, number: usize) {
    let member = cluster.member(number);
    match fault {
        Fault::Kill(killed) if *killed == number => member.kill().await,
        Fault::Terminate(ended) if *ended == number => member.terminate(),
        _ => {}
    }
}

/// The combined effect of `faults` on member `number`; `None` if it must be down.
fn condition<'a>(faults: impl Iterator<Item = &'a Fault>, number: usize) -> Option<Condition> {
    let mut condition = Condition::default();
    for fault in faults {
        match fault {
            Fault::Kill(member) | Fault::Terminate(member) if *member == number => return None,
            Fault::Pause(member) => condition.is_paused |= *member == number,
            Fault::SlowDisk(member, by) if *member == number => condition.disk = Disk::Slow(*by),
            Fault::FailingDisk(member, after) if *member == number => {
                condition.disk = Disk::Failing(*after);
            }
            Fault::FullDisk(member, after) if *member == number => {
                condition.disk = Disk::Full(*after);
            }
            _ => {}
        }
    }
    Some(condition)
}

/// The combined effect of `faults` on the wall clock of member `number`, in seconds.
fn clock_offset<'a>(faults: impl Iterator<Item = &'a Fault>, number: usize) -> i64 {
    let offset = |fault: &Fault| match fault {
        Fault::StepClock(member, seconds) if *member == number => *seconds,
        _ => 0,
    };
    faults.map(offset).sum()
}

/// The combined effect of `faults` on messages from member `from` to member `to`.
fn link<'a>(faults: impl Iterator<Item = &'a Fault>, from: usize, to: usize) -> Link {
    let mut link = Link::default();
    for fault in faults {
        let Fault::Link(fault) = fault else { continue };
        let more = links::effect(fault, from, to).unwrap_or_default();
        link.is_cut |= more.is_cut;
        link.delay = link.delay.max(more.delay);
        link.jitter = link.jitter.max(more.jitter);
        link.loss_percent = link.loss_percent.max(more.loss_percent);
    }
    link
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_that_overlap_add_up() {
        let slow = Disk::Slow(Duration::from_millis(5));
        let faults =
            [Fault::Pause(1), Fault::SlowDisk(1, Duration::from_millis(5)), Fault::Kill(2)];
        assert_eq!(condition(faults.iter(), 1), Some(Condition { is_paused: true, disk: slow }));
        assert_eq!(condition(faults.iter(), 2), None);
        assert_eq!(condition(faults.iter(), 3), Some(Condition::default()));
    }

    #[test]
    fn steps_of_one_clock_add_up() {
        let faults = [Fault::StepClock(1, 60), Fault::StepClock(2, 5), Fault::StepClock(1, -90)];
        assert_eq!([1, 2, 3].map(|member| clock_offset(faults.iter(), member)), [-30, 5, 0]);
    }

    fn link_of(script: &str, from: usize, to: usize) -> Link {
        let schedule = Schedule::parse(script, 3).expect("the script is valid");
        link(schedule.steps.iter().map(|step| &step.fault), from, to)
    }

    #[test]
    fn partitions_and_delays_affect_only_the_selected_links() {
        let script = "at 0s partition {1} {2 3}\nat 0s delay 3 - 2 by 5ms..7ms for 1s";
        let [delay, jitter] = [5, 2].map(Duration::from_millis);
        assert_eq!(link_of(script, 2, 3), Link { delay, jitter, ..Link::default() });
        assert_eq!(link_of(script, 2, 1), Link { is_cut: true, ..Link::default() });
    }

    #[test]
    fn a_one_way_cut_keeps_the_reverse_direction_open() {
        let is_cut =
            |from, to| link_of("at 0s one-way 1 -> 2\nat 0s cut 3 from all", from, to).is_cut;
        assert!(is_cut(1, 2) && !is_cut(2, 1));
        assert!(is_cut(3, 1) && is_cut(1, 3) && is_cut(2, 3));
    }
}
