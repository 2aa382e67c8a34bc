//! Checks the reports of members and clients during the run, and ends the run soon after a violation.
//!
//! If a run continued for long after a violation, the end would only show that members disagree, and not the cause.
//!
//! Simple rules are checked immediately. The other checks need the whole history, and run whenever its length has
//! doubled. So the history grows to at most twice its length at the violation, and all checks together cost at most
//! twice as much as the last one. These checks stop after healing, because the final verdict follows soon.

use std::time::Duration;

use jepsen_like::checker::online::Online;
use jepsen_like::checker::{self, Violation};
use jepsen_like::history::{Event, History};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::effective_membership::EffectiveMemberships;
use super::findings::Findings;
use super::match_index::StoredEntries;
use crate::run::cluster::member_events;
use crate::run::cluster::members::Members;
use crate::workload::Recorder;

/// The interval between checks.
const POLL: Duration = Duration::from_millis(100);
/// Events that are newer than this wait for the next check, because some reports are late.
const LAG_US: u64 = 1_000;
/// How long the run continues after a violation, to show the consequences.
const AFTERMATH: Duration = Duration::from_secs(2);
/// The monitor first checks the whole history when it has this many events.
const HISTORY_MIN: usize = 1_000;

pub(crate) struct Monitor {
    members: Members,
    recorder: Recorder,
    findings: Findings,
    memberships: EffectiveMemberships,
    /// `None` after the first finding, which would repeat in every check.
    stored: Option<StoredEntries>,
    online: Online,
    records: usize,
    faults: usize,
    clients: usize,
    waiting: Vec<Event>,
    options: checker::Options,
    /// The whole history is checked again when it has this many events.
    due: usize,
    is_healed: bool,
    /// When to check again to confirm a suspected violation. `None` if there is no suspicion.
    confirmed_at: Option<Duration>,
}

impl Monitor {
    pub(crate) fn new(
        members: Members,
        recorder: Recorder,
        findings: Findings,
        options: checker::Options,
    ) -> Self {
        Self {
            members,
            recorder,
            findings,
            memberships: EffectiveMemberships::default(),
            stored: Some(StoredEntries::default()),
            online: Online::default(),
            records: 0,
            faults: 0,
            clients: 0,
            waiting: Vec::new(),
            options,
            due: HISTORY_MIN,
            is_healed: false,
            confirmed_at: None,
        }
    }

    /// Waits for a violation and returns it after `AFTERMATH`, so that the history shows its consequences.
    pub(crate) async fn watch(mut self) -> Violation {
        loop {
            SimRuntime::sleep(POLL).await;
            self.look();
            if let Some(violation) = self.online.violation() {
                let violation = violation.clone();
                SimRuntime::sleep(AFTERMATH).await;
                return violation;
            }
            if let Some(violation) = self.judge_history() {
                return violation;
            }
        }
    }

    fn look(&mut self) {
        let fresh = self.waiting.len();
        self.records += self.members.cluster.observed().look_from(self.records, |records| {
            for record in records {
                self.memberships.learn(record);
                self.stored.iter_mut().for_each(|stored| stored.learn(record));
                self.waiting.extend(member_events::of(record, &|_| None));
            }
            records.len()
        });
        self.memberships.compare(&self.members, &self.findings);
        if let Some(message) = self.stored.as_ref().and_then(|it| it.wrong_match(&self.members)) {
            self.findings.add("match index", message);
            self.stored = None;
        }
        let faults = self.members.log.from(self.faults);
        self.faults += faults.len();
        self.waiting.extend(faults.iter().filter_map(member_events::stop));
        // Replaces member numbers by IDs, because a new member appears in the log before its number is known.
        for event in &mut self.waiting[fresh..] {
            let member = match event {
                Event::Observed(seen) => &mut seen.member,
                Event::Applied(tap) => &mut tap.member,
                _ => continue,
            };
            let number = usize::try_from(*member).expect("a member number fits in usize");
            *member = self.members.id(number).unwrap_or(*member);
        }
        let clients = self.recorder.events_from(self.clients);
        self.clients += clients.len();
        self.is_healed |= clients.iter().any(|event| matches!(event, Event::Healed { .. }));
        self.waiting.extend(clients);
        self.waiting.sort_by_key(Event::time);
        let now = u64::try_from(self.members.world.true_time().as_micros()).unwrap_or(u64::MAX);
        let ripe = self.waiting.partition_point(|event| event.time() + LAG_US <= now);
        for event in self.waiting.drain(..ripe) {
            self.online.look(&event);
        }
    }

    /// Checks the history so far, if a check is due. Late reports can look like a violation, so a violation counts only
    /// if a second check confirms it.
    fn judge_history(&mut self) -> Option<Violation> {
        let now = self.members.world.true_time();
        if let Some(confirmed_at) = self.confirmed_at {
            if now < confirmed_at {
                return None;
            }
            self.confirmed_at = None;
            return checker::check_beginning(&self.history(), &self.options);
        }
        let size = self.records + self.clients;
        if self.is_healed || size < self.due {
            return None;
        }
        self.due = size * 2;
        if checker::check_beginning(&self.history(), &self.options).is_some() {
            self.confirmed_at = Some(now + AFTERMATH);
        }
        None
    }

    /// The history that the run would produce if it ended now.
    fn history(&self) -> History {
        let names = |id| self.members.number(id);
        let mut clients = self.recorder.events_from(0);
        clients.extend(self.members.roster.stops());
        let faults = self.members.log.from(0);
        self.members.cluster.observed().look_from(0, |records| {
            History::from(member_events::merge(&names, records, &faults, clients))
        })
    }
}
