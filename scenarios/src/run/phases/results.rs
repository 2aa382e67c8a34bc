//! Judges the members' records at the end of a run, and collects its results.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_node::observer::Observation;
use jepsen_like::checker::Violation;
use jepsen_like::history::{Event, History, LeaseChange};
use reports::{Counts, Finding};
use sim::cluster::{Record, Status};
use sim::trace::{Digest, Recording};

use super::Run;
use crate::run::checks::allowed_stops::is_full_disk;
use crate::run::checks::{lease_checkpoints, needless_refusals, recovered_commits, rejoins};
use crate::run::cluster::{attribution, member_events};
use crate::run::faults::fault_log::FaultRecord;
use crate::run::faults::fault_sites::{self, Calls};
use crate::run::faults::misdirected_writes;
use crate::run::rare_states::{self, Reached};
use crate::run::script_time::{self, moment};
use crate::run::step_counts::{Spared, Struck};
use crate::step::StepKind;

/// The results of a run. Times count from the start of the script. If the script never started, they count from the
/// start of the members.
#[derive(Debug, Clone)]
pub struct Ran {
    /// The reports of clients and members.
    pub history: History,
    pub counts: Counts,
    pub digest: Digest,
    /// The events, if they were kept.
    pub recording: Recording,
    /// The time at which the run ended.
    pub simulated: Duration,
    /// How often each kind of step was executed.
    pub struck: Struck,
    /// Steps that were not executed, with the reasons.
    pub spared: Spared,
    /// The kinds of steps whose requests were sent, with or without success.
    pub attempted: BTreeSet<StepKind>,
    /// The kinds of steps that selected no member at least once.
    pub unmatched: BTreeSet<StepKind>,
    /// How often each rare state was reached and each disk call had a fault.
    pub reached: Reached,
    /// The members' disk calls.
    pub calls: Calls,
    /// The violation that ended the run early. Unlike the other times here, its times count from the start of the
    /// members.
    pub stopped: Option<Violation>,
    /// Whether a member's panic ended the run at once. Rules about the end of a run do not apply then.
    pub is_cut_off: bool,
    /// The problems that the run detected without a history checker, such as missed deadlines.
    pub findings: Vec<Finding>,
    /// The number of members that were not restarted, because they could not have detected that their logs lost data.
    pub left_down: u64,
    pub faults: Vec<FaultRecord>,
    pub members: Vec<Status>,
}

impl Run {
    /// Adds a finding for each member that stopped without a fault of its disk. Returns the number of other stops.
    fn judge_stops(&self, records: &[Record]) -> u64 {
        let (mut excused_stops, faults) = (0, self.members.log.from(0));
        for record in records {
            let Observation::Failed { reason } = &record.observation else { continue };
            if self.members.allowed_stops.lock().take(record.member, record.time, &faults)
                || (self.plan.fills_disk() && is_full_disk(reason))
            {
                excused_stops += 1;
            } else {
                let message = format!(
                    "member {} stopped by itself at {}, although its disk had no fault: {reason}",
                    record.member,
                    moment(&self.world, record.time)
                );
                self.findings.add_at(record.time, "member failure", message);
            }
        }
        excused_stops
    }

    /// The records up to the first accident.
    fn one_history<'r>(&self, records: &'r [Record]) -> &'r [Record] {
        self.accidents.as_ref().map_or(records, |it| it.before(records))
    }

    /// The records must have one history.
    fn judge_logs(&self, records: &[Record]) {
        let history = History::from(self.recorder.events_from(0));
        let renewals = lease_checkpoints::unconfirmed_renewals(&history);
        let gain = lease_checkpoints::first_gain(records, renewals, &self.plan.cluster);
        if let Some((at, message)) = gain {
            self.findings.add_at(at, "lease checkpoints", message);
        }
        let is_intact = |member: &usize| {
            let (host, status) = (self.members.host(*member), self.members.status(*member));
            !status.has_lost_disk && !host.disk().is_damaged() && host.disk().astray().is_empty()
        };
        let intact: Vec<usize> = self.members.all().filter(is_intact).collect();
        let own = records.iter().filter(|record| intact.contains(&record.member));
        if let Some((record, message)) = recovered_commits::first_loss(own) {
            self.findings.add_at(record.time, "recovered commit", message);
        }
        for member in self.members.all() {
            let id = self.members.id(member);
            if let Some(at) = id.and_then(|id| rejoins::first_empty_start(records, member, id)) {
                let message = format!(
                    "member {member} starts without its log, although it has published its name"
                );
                self.findings.add_at(at, "rejoin", message);
            }
        }
    }

    pub fn finish(self, stopped: Option<Violation>) -> Ran {
        let records = self.members.records();
        self.finish_with(&records, stopped)
    }

    /// Builds the results from the members' `records`, which end before the epilogue.
    pub(super) fn finish_with(self, records: &[Record], stopped: Option<Violation>) -> Ran {
        self.accidents.iter().for_each(|it| it.judge(&self.plan, &self.recorder, records));
        let excused_stops = self.judge_stops(records);
        self.judge_logs(self.one_history(records));
        for (at, message) in misdirected_writes::undetected(&self.members) {
            self.findings.add_at(at, "undetected damage", message);
        }
        let faults = self.members.log.from(0);
        if let Some((at, message)) = rejoins::first_stale(records, &faults) {
            self.findings.add_at(at, "rejoin", message);
        }
        let tally = self.recorder.tally();
        let counts = Counts {
            operations: 0,
            acknowledged: tally.acknowledged,
            unknown: tally.unknown,
            crashes: self.members.processes.crashes(),
            elections: self.cluster().observed().elections(),
            resumed_watches: tally.resumed,
            installed_snapshots: self.cluster().observed().snapshots_installed(),
            faults: faults.len() as u64,
            watch_events: tally.watch_events,
            changes: self.members.roster.changes(),
            expired_leases: 0,
            locks: tally.locks,
            upkeep: tally.upkeep,
            no_space: tally.no_space,
            stops: excused_stops,
            compactions: 0,
        };
        let names = |id| self.members.number(id);
        let mut clients = self.recorder.take();
        clients.extend(self.members.roster.stops());
        let events = member_events::merge(&names, records, &faults, clients);
        let expired = |event: &&Event| matches!(event, Event::Lease(line) if line.change == LeaseChange::Expired);
        let expired_leases = events.iter().filter(expired).count() as u64;
        let counts = Counts { expired_leases, compactions: compactions(&events), ..counts };
        if let Some((at, message)) =
            needless_refusals::first(&events, records, self.plan.sets_quota())
        {
            self.findings.add_at(at, "needless refusal", message);
        }
        let mut reached = rare_states::look(records, &faults, &events);
        let (history, log) = (History::from(events), self.one_history(records));
        if let Some((at, message)) = attribution::first_unrequested(log, &history) {
            self.findings.add_at(at, "unrequested write", message);
        }
        reached.append(&mut self.work.lock());
        reached.extend(fault_sites::injected_faults(&self.members));
        let ran = Ran {
            struck: self.members.steps.struck(),
            spared: self.members.steps.spared(),
            attempted: self.members.steps.attempted(),
            unmatched: self.members.steps.unmatched(),
            reached,
            calls: fault_sites::calls(&self.members),
            history,
            counts,
            digest: self.world.trace().digest(),
            recording: self.world.trace().recording(),
            simulated: self.world.true_time(),
            stopped,
            is_cut_off: false,
            findings: self.findings.list(),
            left_down: self.members.disks.left_down(),
            faults,
            members: (1..=self.cluster().size())
                .map(|member| self.members.status(member))
                .collect(),
        };
        script_time::count_from(self.world.trace().origin(), ran)
    }
}

fn compactions(events: &[Event]) -> u64 {
    let compacted = events.iter().filter_map(|event| match event {
        Event::CompactedAt { revision, .. } => Some(*revision),
        _ => None,
    });
    compacted.collect::<BTreeSet<_>>().len() as u64
}
