//! Finds the history that each response came from, and checks the three promises of `docs/internals/disks.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use detcd_node::observer::Observation;
use jepsen_like::checker::strict_serializability::{self, is_anchored_answer};
use jepsen_like::checker::{self, Violation, serializable_read};
use jepsen_like::history::{Event, History, InfoKind, OpId, Operation, Outcome, Request};
use jepsen_like::observation::Fact;
use sim::cluster::Record;

use super::histories::{Split, State};
use super::ledger::{Conflict, Ledger, Reached};
use crate::run::checks::findings::{Findings, seconds};
use crate::run::cluster::member_events;
use crate::run::cluster::members::Members;
use crate::run::script_time::moment;

/// A successful request for keys.
#[derive(Debug)]
struct Answer<'h> {
    op: OpId,
    request: &'h Request,
    member: usize,
    call: Duration,
    end: Duration,
    revision: i64,
    /// The first and the last state of the member with that revision.
    first: State,
    last: State,
    is_linearizable: bool,
    /// False if the answer may depend on a changed value, or may come from a leader with another history.
    is_genuine: bool,
}

pub(super) struct Promises<'a> {
    pub(super) ledger: &'a Ledger,
    pub(super) members: &'a Members,
    pub(super) findings: &'a Findings,
    pub(super) options: checker::Options,
    /// The time in which connected members must notice a conflict.
    pub(super) grace: Duration,
}

impl Promises<'_> {
    pub(super) fn check(&self, clients: &History, records: &[Record]) {
        let operations = clients.operations();
        let answers: Vec<Answer<'_>> =
            operations.list.iter().filter_map(|operation| self.place(operation)).collect();
        self.one_history_is_served(&answers);
        self.last_copies_stay(&answers);
        if self.nothing_is_lost(&answers) && self.a_split_was_inevitable() {
            for end in self.ledger.histories.ends() {
                self.history_is_correct(end, &answers, clients, records);
            }
        }
    }

    fn place<'h>(&self, operation: &Operation<'h>) -> Option<Answer<'h>> {
        let Operation { op, request, outcome: Outcome::Ok(response), .. } = *operation else {
            return None;
        };
        if matches!(request, Request::Lease(_) | Request::Lock(_)) {
            return None;
        }
        let (member, revision) = (operation.member as usize, response.header().revision);
        let (call, end) = (operation.call, operation.end?);
        let (call, end) = (Duration::from_micros(call), Duration::from_micros(end + 1));
        let meanwhile = |member: usize| {
            let reached = self.ledger.reached.get(&member).map_or(&[][..], Vec::as_slice);
            let until = |time| reached.partition_point(|it| it.time <= time);
            &reached[until(call).saturating_sub(1)..until(end)]
        };
        // A follower passes on the leader's answer to a write.
        let is_genuine = self.members.all().all(|source| {
            let is_involved = source == member
                || (!matches!(request, Request::Range(_))
                    && self.ledger.has_led(source, call, end));
            let is_alike = |it: &Reached| {
                let own = meanwhile(member).last();
                own.is_none_or(|own| !self.ledger.histories.conflict(own.state, it.state))
            };
            let states = meanwhile(source);
            !is_involved
                || (states.iter().all(|it| it.has_true_values)
                    && (source == member || states.last().is_none_or(is_alike)))
        });
        let at_revision = |it: &Reached| self.ledger.histories.at_revision(it.state, revision);
        let Some((first, last)) = meanwhile(member).iter().rev().find_map(at_revision) else {
            if is_genuine {
                let message = format!(
                    "member {member} answers {request} with revision {revision}, which it does not have"
                );
                self.findings.add_at(end, "one history", message);
            }
            return None;
        };
        let is_linearizable = is_anchored_answer(request, response);
        Some(Answer {
            op,
            request,
            member,
            call,
            end,
            revision,
            first,
            last,
            is_linearizable,
            is_genuine,
        })
    }

    fn describe(&self, answer: &Answer<'_>) -> String {
        let Answer { request, member, revision, end, .. } = answer;
        let end = moment(&self.members.world, *end);
        format!("member {member} answered {request} with revision {revision} at {end}")
    }

    /// Each linearizable answer includes all earlier ones, unless no member could have known of them.
    fn nothing_is_lost(&self, answers: &[Answer<'_>]) -> bool {
        let histories = &self.ledger.histories;
        let binding = || answers.iter().filter(|it| it.is_linearizable && it.is_genuine);
        let mut by_end: Vec<&Answer<'_>> = binding().collect();
        by_end.sort_by_key(|answer| answer.end);
        let mut ended = by_end.into_iter().peekable();
        // The newest answer of each history.
        let mut newest: Vec<&Answer<'_>> = Vec::new();
        for answer in binding().filter(|it| !self.ledger.was_blind(it.call, it.end)) {
            while let Some(earlier) = ended.next_if(|earlier| earlier.end < answer.call) {
                if !newest.iter().any(|it| histories.includes(it.first, earlier.first)) {
                    newest.retain(|it| !histories.includes(earlier.first, it.first));
                    newest.push(earlier);
                }
            }
            if let Some(lost) = newest.iter().find(|it| !histories.includes(answer.last, it.first))
            {
                let (lost, later) = (self.describe(lost), self.describe(answer));
                let message = format!("{lost}; then {later}, from a state without that revision");
                self.findings.add_at(answer.end, "lost write", message);
                return false;
            }
        }
        true
    }

    fn a_split_was_inevitable(&self) -> bool {
        let Some(Split { time, index, members: [one, other], term }) = self.ledger.histories.split
        else {
            return true;
        };
        // The entries of rival leaders have equal ids, so Raft does not replace them. They may be applied much later.
        let rival = term.and_then(|it| self.ledger.invalid_elections.get(&(it, "ELECTION_SAFETY")));
        let begin = rival.map_or(time, |at| time.min(*at));
        if self.ledger.was_blind(begin, begin) {
            return true;
        }
        let message = format!(
            "member {other} applies another entry at index {index} than member {one} did, although \
             the members could have noticed all accidents"
        );
        self.findings.add_at(time, "one history", message);
        false
    }

    fn one_history_is_served(&self, answers: &[Answer<'_>]) {
        for Conflict { members: (one, other), from, to } in
            self.ledger.past_conflicts.iter().chain(&self.ledger.conflicts)
        {
            let late = |member: &usize| {
                let is_late = |it: &&Answer<'_>| it.call >= *from + self.grace && it.end <= *to;
                answers.iter().filter(is_late).find(|answer| answer.member == *member)
            };
            if let (Some(one), Some(other)) = (late(one), late(other)) {
                let message = format!(
                    "{}, and {}, although they had been connected with conflicting states for {}",
                    self.describe(one),
                    self.describe(other),
                    seconds(self.grace)
                );
                return self.findings.add_at(one.end.max(other.end), "silent split", message);
            }
        }
    }

    fn last_copies_stay(&self, answers: &[Answer<'_>]) {
        let histories = &self.ledger.histories;
        for replacement in self.ledger.replacements.iter().filter(|it| !it.is_kept) {
            let is_gone = |answer: &&Answer<'_>| {
                answer.is_genuine
                    && answer.is_linearizable
                    && answer.end <= replacement.time
                    && histories.includes(replacement.old, answer.first)
                    && !replacement.left.iter().any(|left| histories.includes(*left, answer.first))
            };
            if let Some(answer) = answers.iter().find(is_gone) {
                let (answer, member) = (self.describe(answer), replacement.member);
                let message = format!(
                    "{answer}; member {member} had the last copy of that revision, and has \
                     replaced it without keeping its files"
                );
                return self.findings.add_at(replacement.time, "last copy", message);
            }
        }
    }

    /// Runs the ordinary checkers on the history that ends with `end`. Watches and leases outlive a request and may
    /// move to another history, so they are checked only if there is no other.
    fn history_is_correct(
        &self,
        end: State,
        answers: &[Answer<'_>],
        clients: &History,
        records: &[Record],
    ) {
        let mut log = self.ledger.histories.log(end);
        let own = self.answered_from(end, &log, answers);
        let is_alone = self.ledger.histories.split.is_none()
            && self.ledger.changed_values.is_empty()
            && own.len() == answers.len();
        let mut events = clients.events.clone();
        events.retain(|event| !matches!(event, Event::Healed { .. }));
        if !is_alone {
            forget_other_answers(&own, &mut events);
        }
        let is_start = |it: &&Record| matches!(it.observation, Observation::Started { .. });
        log.extend(records.iter().filter(is_start).cloned());
        let mut events = member_events::merge(&|_| None, &log, &[], events);
        events.retain(|event| match event {
            Event::Observed(seen) => matches!(seen.fact, Fact::Started { .. }),
            _ => true,
        });
        self.findings.check(events, |history| match is_alone {
            true => checker::check_beginning(history, &self.options),
            false => self.check_keys(history),
        });
    }

    /// The requests that were answered from the history with this `log`.
    fn answered_from(&self, end: State, log: &[Record], answers: &[Answer<'_>]) -> BTreeSet<OpId> {
        let mut created = BTreeMap::new();
        for record in log {
            if let Observation::Applied { revision, .. } = record.observation {
                created.entry(revision).or_insert(record.time);
            }
        }
        // Another history may share its beginning with this one, and lack the rest or write it again.
        let is_from_elsewhere = |answer: &Answer<'_>| {
            let next = answer.revision + i64::from(matches!(answer.request, Request::Range(_)));
            answer.is_linearizable
                && self.ledger.was_blind(answer.call, answer.end)
                && created.get(&next).is_some_and(|time| *time < answer.call)
        };
        let belongs = |it: &Answer<'_>| {
            it.is_genuine && self.ledger.histories.includes(end, it.last) && !is_from_elsewhere(it)
        };
        answers.iter().filter(|it| belongs(it)).map(|it| it.op).collect()
    }

    fn check_keys(&self, history: &History) -> Option<Violation> {
        let options = checker::Options { is_beginning: true, ..self.options.clone() };
        let operations = history.operations();
        let analysis = strict_serializability::check(history, &operations, &options);
        let local = serializable_read::check(history, &operations, analysis.committed.as_ref());
        analysis.verdict.violation().or(local.violation()).cloned()
    }
}

/// Gives an unknown outcome to all requests except `own`.
fn forget_other_answers(own: &BTreeSet<OpId>, events: &mut Vec<Event>) {
    events.retain(|event| !matches!(event, Event::Watch(_) | Event::Upkeep(_)));
    for event in events {
        if let Event::Ok { time, op, .. } | Event::Fail { time, op, .. } = *event
            && !own.contains(&op)
        {
            *event = Event::Info { time, op, error: InfoKind::Unknown.into() };
        }
    }
}
