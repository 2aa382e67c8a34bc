//! Follows the members' reports and their contacts, and keeps the facts that the checkers of the promises need.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use detcd_node::observer::Observation;
use jepsen_like::checker::raft::Invariants;
use sim::cluster::Record;

use super::POLL;
use super::contact::{Contact, pairs};
use super::files::{ChangedValue, DAMAGED, is_set_aside};
use super::histories::{Histories, State};
use super::volumes::{Cause, Volumes};
use crate::plan::Plan;
use crate::run::checks::allowed_stops::is_full_disk;
use crate::run::checks::findings::Findings;
use crate::run::cluster::member_events;
use crate::run::cluster::members::Members;

/// A state that a member has reached.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reached {
    pub(super) time: Duration,
    pub(super) state: State,
    pub(super) has_true_values: bool,
}

/// A period in which an acknowledged write may be lost, because no member could have known of it.
#[derive(Debug)]
struct BlindPeriod {
    from: Duration,
    /// The last time at which a gap was hidden, and the highest term then.
    last: (Duration, u64),
    /// When a newer entry proved that the history has stayed in one piece.
    to: Option<Duration>,
}

/// A period in which two connected members had conflicting states.
#[derive(Debug, Clone, Copy)]
pub(super) struct Conflict {
    pub(super) members: (usize, usize),
    pub(super) from: Duration,
    pub(super) to: Duration,
}

/// The store has replaced a member's state by one that lacks some of its changes.
#[derive(Debug)]
pub(super) struct Replacement {
    pub(super) time: Duration,
    pub(super) member: usize,
    pub(super) old: State,
    /// The states of all undamaged volumes afterwards.
    pub(super) left: Vec<State>,
    /// Whether the old files exist under other names.
    pub(super) is_kept: bool,
    /// Those of these files that must stay.
    files: BTreeSet<String>,
}

#[derive(Debug)]
pub(super) struct Ledger {
    members: Members,
    findings: Findings,
    fills_disk: bool,
    records: usize,
    pub(super) histories: Histories,
    pub(super) volumes: Volumes,
    pub(super) contact: Contact,
    pub(super) changed_values: Vec<ChangedValue>,
    pub(super) reached: BTreeMap<usize, Vec<Reached>>,
    pub(super) replacements: Vec<Replacement>,
    pub(super) past_conflicts: Vec<Conflict>,
    pub(super) conflicts: Vec<Conflict>,
    blind_periods: Vec<BlindPeriod>,
    /// For each member: when it became leader (true), and when it started or took another role (false).
    roles: BTreeMap<usize, Vec<(Duration, bool)>>,
    elections: Invariants,
    /// When election safety or leader completeness was broken, by the term and the name of the rule.
    pub(super) invalid_elections: BTreeMap<(u64, &'static str), Duration>,
    /// Whether a member has received the state of another one.
    pub(super) has_copies: bool,
    /// The members whose last start found no vote for any member, as after a repair.
    abstaining: BTreeSet<usize>,
    /// The members that have served with a foreign volume.
    impostors: BTreeSet<usize>,
    /// Members that had the true value of a revision and have received a changed one, with the time.
    overwritten: Vec<(usize, i64, Duration)>,
}

impl Ledger {
    pub(super) fn new(plan: &Plan, members: &Members, findings: &Findings) -> Self {
        Self {
            members: members.clone(),
            findings: findings.clone(),
            fills_disk: plan.fills_disk(),
            records: 0,
            histories: Histories::default(),
            volumes: Volumes::new(members.all()),
            contact: Contact::default(),
            changed_values: Vec::new(),
            reached: BTreeMap::new(),
            replacements: Vec::new(),
            past_conflicts: Vec::new(),
            conflicts: Vec::new(),
            blind_periods: Vec::new(),
            roles: BTreeMap::new(),
            elections: Invariants::of_elections(),
            invalid_elections: BTreeMap::new(),
            has_copies: false,
            abstaining: BTreeSet::new(),
            impostors: BTreeSet::new(),
            overwritten: Vec::new(),
        }
    }

    /// Catches up with the present.
    pub(super) fn update(&mut self) {
        self.contact.sample(&self.members);
        for record in self.members.cluster.observed().records_from(self.records) {
            self.records += 1;
            self.check_election(&record);
            self.learn(&record);
        }
        let now = self.members.world.true_time();
        for (_, roles) in self.roles.iter_mut().filter(|(it, _)| !self.members.is_up(**it)) {
            roles.extend(roles.last().filter(|(_, leads)| *leads).map(|_| (now, false)));
        }
        self.note_blindness(now);
        self.note_conflicts(now);
        self.note_removed_files();
        self.check_owners();
        self.confirm_overwritten_values();
    }

    /// Whether, at some time in this period, no member could have known of an acknowledged write.
    pub(super) fn was_blind(&self, from: Duration, to: Duration) -> bool {
        self.blind_periods.iter().any(|it| it.from <= to && it.to.is_none_or(|end| end >= from))
    }

    pub(super) fn has_led(&self, member: usize, from: Duration, to: Duration) -> bool {
        let roles = self.roles.get(&member).map_or(&[][..], Vec::as_slice);
        let until = |time| roles.partition_point(|(since, _)| *since <= time);
        roles[until(from).saturating_sub(1)..until(to)].iter().any(|(_, is_leader)| *is_leader)
    }

    /// A damaged database may fetch a changed value from another member at any time.
    pub(super) fn has_true_values(&self, member: usize) -> bool {
        let volume = self.volumes.of(member);
        volume.wrong_values.is_empty()
            && self.histories.is_genuine(volume.state)
            && (volume.damaged_at.is_none() || self.changed_values.is_empty())
    }

    pub(super) fn is_intact(&self, member: usize) -> bool {
        self.volumes.is_whole(member)
            && self.has_true_values(member)
            && !self.volumes.interrupted.contains(&member)
    }

    /// Stops expecting the files that a member has set aside, because an accident removes them.
    pub(super) fn release_files(&mut self, member: usize) {
        let own = self.replacements.iter_mut().filter(|it| it.member == member);
        own.for_each(|replacement| replacement.files.clear());
    }

    fn learn(&mut self, record: &Record) {
        let Record { member, time, .. } = *record;
        match &record.observation {
            Observation::Started { applied, last_log, vote, .. } => {
                if vote.is_some_and(|vote| vote.candidate == 0) {
                    self.abstaining.insert(member);
                } else {
                    self.abstaining.remove(&member);
                }
                self.roles.entry(member).or_default().push((time, false));
                self.start(member, time, (*applied, *last_log));
            }
            Observation::Role { is_leader, .. } => {
                self.roles.entry(member).or_default().push((time, *is_leader));
            }
            Observation::Restored { index, term, digest, .. } => {
                self.load(record, (*index, *term), *digest);
                self.volumes.of_mut(member).set_aside = self.set_aside(member);
            }
            Observation::SnapshotInstalled { index, term, digest, .. } => {
                self.load(record, (*index, *term), *digest);
            }
            Observation::Applied { index: index @ 1.., term, .. } => {
                let (from, is_true) = (self.volumes.of(member).state, self.has_true_values(member));
                let state = self.histories.apply(from, record, is_true);
                self.reach(member, time, state, (*index, *term));
            }
            Observation::Durable { index, .. } | Observation::Truncated { index, .. } => {
                self.volumes.of_mut(member).stored = *index;
                self.volumes.promise(member, time);
            }
            Observation::Voted { term, .. } | Observation::Acknowledged { term, .. } => {
                self.volumes.term = self.volumes.term.max(*term);
                self.volumes.promise(member, time);
            }
            Observation::Failed { reason } => self.stop(member, time, reason),
            _ => {}
        }
    }

    fn check_election(&mut self, record: &Record) {
        let Record { member, time, .. } = *record;
        let events = member_events::of(record, &|id| self.members.number(id));
        let violation = self.elections.violation_in(&events);
        let Some(rule) = violation.map(|it| it.guarantee) else { return };
        let (action, term) = match record.observation {
            Observation::Role { term, .. } => ("wins", term),
            Observation::Committed { term, .. } => ("commits an entry of", term),
            // Other reports only repeat an earlier election or commit.
            _ => return,
        };
        // Once an invalid election has lost committed entries, later leaders lack them too.
        let is_consequence = rule == "LEADER_COMPLETENESS" && !self.invalid_elections.is_empty();
        self.invalid_elections.entry((term, rule)).or_insert(time);
        // The member has collected the votes or the acknowledgements in its present role.
        let since = self.roles[&member].last().map_or(time, |(since, _)| *since);
        if !is_consequence && !self.was_blind(since, time) {
            let message = format!("member {member} {action} term {term}, which breaks {rule}");
            self.findings.add_at(time, "one history", message);
        }
    }

    fn start(&mut self, member: usize, time: Duration, (applied, last_log): (u64, u64)) {
        let is_new = self.volumes.of(member).owner.is_none() && last_log == 0;
        let are_empty = self.volumes.are_quorum(|_, volume| volume.has(Cause::Emptied));
        if is_new && are_empty && !self.could_ask(member) {
            self.volumes.open_gap(member, Cause::FoundedAlone, time);
        }
        let volume = self.volumes.of_mut(member);
        volume.owner.get_or_insert(member);
        volume.stored = applied.max(last_log);
        volume.gap.iter_mut().for_each(|gap| gap.is_in_use = true);
        if applied == 0 {
            volume.state = State::default();
        }
        self.note_blindness(time);
    }

    /// Whether a member with data has been within reach since before this member's process began.
    fn could_ask(&self, member: usize) -> bool {
        let Some(began) = self.contact.running_since(member) else { return false };
        self.volumes.all().any(|(other, volume)| {
            let since = self.contact.reachable_since(member, other);
            self.volumes.is_whole(other)
                && volume.applied > 0
                && since.is_some_and(|since| since + 2 * POLL <= began)
        })
    }

    /// The member has read a state from its disk, or has received one.
    fn load(&mut self, record: &Record, (index, term): (u64, u64), digest: u64) {
        let Record { member, time, .. } = *record;
        let is_start = matches!(record.observation, Observation::Restored { .. });
        let volume = self.volumes.of(member);
        let is_own = is_start && index <= volume.applied;
        // The newest leader is the most likely sender.
        let mut leaders: Vec<_> = self
            .roles
            .iter()
            .filter_map(|(other, roles)| {
                roles.iter().rfind(|(_, is_leader)| *is_leader).map(|(since, _)| (*since, *other))
            })
            .collect();
        leaders.sort();
        let senders = leaders.iter().rev().map(|(_, leader)| self.volumes.of(*leader));
        let sources = is_own.then_some(volume).into_iter().chain(senders);
        let sources: Vec<State> = sources.map(|source| source.state).collect();
        let Some(state) = self.histories.find(digest, &sources) else {
            let message =
                format!("member {member} loads a state at index {index} that no member had");
            return self.findings.add_at(time, "one history", message);
        };
        if !is_own || !self.histories.includes(volume.state, state) {
            let is_repair = is_start && self.abstaining.contains(&member);
            // A snapshot replaces a purged log, so only its rows can show another history.
            let old = self.volumes.of(member).state;
            if !self.histories.includes(state, old)
                && (is_start || self.histories.rows_contradict(state, old))
            {
                self.note_replacement(member, time, state);
            }
            self.note_wrong_values(member, time);
            self.has_copies |= !is_own;
            if is_repair {
                self.check_kept_files(member, time);
                self.volumes.repair(member, index);
                let damaged_at = &mut self.volumes.of_mut(member).damaged_at;
                damaged_at.take_if(|at| self.histories.is_newer(index, *at));
            }
        }
        self.reach(member, time, state, (index, term));
    }

    fn reach(&mut self, member: usize, time: Duration, state: State, (index, term): (u64, u64)) {
        let is_after = |(since, highest)| term >= highest && self.histories.is_newer(index, since);
        let is_current = self.volumes.replaced_at(member).is_none();
        let volume = self.volumes.of_mut(member);
        volume.state = state;
        (volume.applied, volume.stored) = (volume.applied.max(index), volume.stored.max(index));
        volume.gap.take_if(|gap| is_current && is_after((gap.since, gap.term)));
        if let Some(period) = self.blind_periods.last_mut().filter(|period| period.to.is_none())
            && self.histories.split.is_none()
            && is_after(period.last)
            && !self.volumes.hide_a_gap()
        {
            period.to = Some(time);
        }
        let has_true_values = self.has_true_values(member);
        self.reached.entry(member).or_default().push(Reached { time, state, has_true_values });
        self.note_blindness(time);
    }

    fn stop(&self, member: usize, time: Duration, reason: &str) {
        let is_disputed = self.histories.split.is_some() || !self.changed_values.is_empty();
        if (is_disputed || !self.is_intact(member)) && !reason.contains("panicked") {
            self.members.allowed_stops.lock().add(member, time, Some(time));
        }
        let spare = self.set_aside(member).into_iter().find(|name| name.contains(DAMAGED));
        if let Some(name) = spare.filter(|_| is_full_disk(reason)) {
            let message = format!("member {member} keeps {name}, and stops: {reason}");
            self.findings.add_at(time, "full volume", message);
        }
    }

    fn check_kept_files(&self, member: usize, time: Duration) {
        let volume = self.volumes.of(member);
        let had_files = volume.is_damaged() && !volume.has(Cause::Emptied);
        if had_files && !self.fills_disk && self.set_aside(member).is_subset(&volume.set_aside) {
            let message = format!("member {member} has repaired itself, and deleted its old files");
            self.findings.add_at(time, "kept files", message);
        }
    }

    fn check_owners(&mut self) {
        for member in self.members.all().filter(|member| self.volumes.is_foreign(*member)) {
            let serves =
                self.members.is_up(member) && self.members.cluster.look(member, 0).is_some();
            if serves && self.impostors.insert(member) {
                let message = format!("member {member} serves with the files of another member");
                self.findings.add("foreign volume", message);
            }
        }
    }

    fn set_aside(&self, member: usize) -> BTreeSet<String> {
        let names = self.members.host(member).disk().names();
        names.into_iter().filter(|name| is_set_aside(name)).collect()
    }

    fn note_replacement(&mut self, member: usize, time: Duration, new: State) {
        let volume = self.volumes.of(member);
        let others = self.volumes.all().filter(|(other, it)| *other != member && !it.is_damaged());
        let left = others.map(|(_, volume)| volume.state).chain([new]).collect();
        let mut files = &self.set_aside(member) - &volume.set_aside;
        let (old, is_kept) = (volume.state, !files.is_empty());
        if volume.is_damaged() {
            // The store may delete damaged files when it needs their space.
            files.clear();
        }
        self.replacements.push(Replacement { time, member, old, left, is_kept, files });
    }

    fn note_removed_files(&mut self) {
        for replacement in self.replacements.iter_mut().filter(|it| !it.files.is_empty()) {
            let names = self.members.host(replacement.member).disk().names();
            replacement.is_kept &= replacement.files.iter().all(|name| names.contains(name));
        }
    }

    fn note_wrong_values(&mut self, member: usize, time: Duration) {
        let host = self.members.host(member);
        let found = self.changed_values.iter().enumerate().filter(|(_, it)| it.is_on(host.disk()));
        let (places, revisions): (BTreeSet<usize>, Vec<i64>) =
            found.map(|(place, change)| (place, change.revision)).unzip();
        if self.is_intact(member) && self.histories.split.is_none() {
            let newest = self.histories.revision(self.volumes.of(member).state);
            let known = revisions.into_iter().filter(|revision| *revision <= newest);
            self.overwritten.extend(known.map(|revision| (member, revision, time)));
        }
        self.volumes.of_mut(member).wrong_values = places;
    }

    /// A changed value matters only if clients can still read it, which a member shows once it serves.
    fn confirm_overwritten_values(&mut self) {
        self.overwritten.retain(|(member, revision, time)| {
            let Some(view) = self.members.cluster.look(*member, usize::MAX) else { return true };
            if view.compact_revision <= *revision
                || view.keys.iter().any(|key| key.mod_revision == *revision)
            {
                let message = format!(
                    "member {member} had the true value of revision {revision}, and has replaced \
                     it by a value that was changed on one member"
                );
                self.findings.add_at(*time, "true value", message);
            }
            false
        });
    }

    fn note_blindness(&mut self, time: Duration) {
        if !self.volumes.hide_a_gap() {
            return;
        }
        let last = (time, self.volumes.term);
        match self.blind_periods.last_mut().filter(|period| period.to.is_none()) {
            Some(period) => period.last = last,
            None => self.blind_periods.push(BlindPeriod { from: time, last, to: None }),
        }
    }

    /// Later writes and a compaction can remove all differences. A check then gives both members the same digest again.
    fn are_in_conflict(&self, one: usize, other: usize) -> bool {
        let [first, second] = [one, other].map(|member| self.volumes.of(member).state);
        let data =
            |member| self.members.cluster.look(member, usize::MAX).map(|it| (it.revision, it.keys));
        self.histories.conflict(first, second)
            && (self.histories.digest(first) != self.histories.digest(second)
                || data(one) != data(other))
    }

    fn note_conflicts(&mut self, now: Duration) {
        if self.histories.split.is_none() && self.changed_values.is_empty() {
            return;
        }
        let mut earlier = std::mem::take(&mut self.conflicts);
        for (one, other) in pairs(&self.members.all().collect::<Vec<_>>()) {
            let Some(since) = self.contact.connected_since(one, other) else { continue };
            if self.are_in_conflict(one, other) {
                let goes_on = |it: &Conflict| it.members == (one, other) && it.from >= since;
                let place = earlier.iter().position(goes_on);
                let from = place.map_or(now, |place| earlier.remove(place).from);
                self.conflicts.push(Conflict { members: (one, other), from, to: now });
            }
        }
        self.past_conflicts.extend(earlier.into_iter().filter(|it| it.from < it.to));
    }
}
