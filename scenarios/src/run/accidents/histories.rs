//! Keeps all states that members have reached as a tree. Each path from the root is one history.
//!
//! An entry that changes the digest leads to a new state. Indexes and revisions cannot tell histories apart, because
//! each history uses the same numbers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use detcd_machine::{Revision, Row};
use detcd_node::observer::Observation;
use sim::cluster::Record;

use super::replayed::Replayed;

/// A node of the tree. The default is the root, the state of a new store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct State(usize);

#[derive(Debug)]
struct Node {
    parent: State,
    depth: u64,
    revision: i64,
    /// False if only members with a changed value have reached the state.
    is_genuine: bool,
    /// The first report of the entry that led to the state. `None` for the root.
    record: Option<Record>,
}

/// The first report of a log index.
#[derive(Debug)]
struct Entry {
    time: Duration,
    member: usize,
    term: u64,
    /// Tells apart the entries of two leaders in one term, which can happen after a member forgets its vote.
    command: Bytes,
    /// `None` until a member reaches a genuine state at this index.
    state: Option<State>,
}

/// The first index at which two members applied different entries.
#[derive(Debug, Clone, Copy)]
pub(super) struct Split {
    pub(super) time: Duration,
    pub(super) index: u64,
    pub(super) members: [usize; 2],
    /// The term of the two entries, if they have the same one.
    pub(super) term: Option<u64>,
}

#[derive(Debug)]
pub(super) struct Histories {
    nodes: Vec<Node>,
    /// A check of the data resets the digest, so states with different pasts may share one.
    by_digest: BTreeMap<u64, Vec<State>>,
    entries: BTreeMap<u64, Entry>,
    pub(super) split: Option<Split>,
}

impl Default for Histories {
    fn default() -> Self {
        let parent = State::default();
        let root = Node { parent, depth: 0, revision: 1, is_genuine: true, record: None };
        let by_digest = BTreeMap::from([(0, vec![parent])]);
        Self { nodes: vec![root], by_digest, entries: BTreeMap::new(), split: None }
    }
}

impl Histories {
    /// Returns the state after the entry that `record` reports as applied to the state `from`.
    pub(super) fn apply(&mut self, from: State, record: &Record, has_true_values: bool) -> State {
        let Observation::Applied { index, term, revision, digest, ref command } =
            record.observation
        else {
            unreachable!("only applied entries lead to new states")
        };
        let alike = self.by_digest.entry(digest).or_default();
        let known = alike.iter().find(|it| **it == from || self.nodes[it.0].parent == from);
        let state = known.copied().unwrap_or(State(self.nodes.len()));
        if known.is_none() {
            let (depth, record) = (self.nodes[from.0].depth + 1, Some(record.clone()));
            self.nodes.push(Node { parent: from, depth, revision, is_genuine: false, record });
            alike.push(state);
        }
        let is_genuine = has_true_values && self.is_genuine(from);
        self.nodes[state.0].is_genuine |= is_genuine;
        let Record { time, member, .. } = *record;
        let first = self.entries.entry(index).or_insert_with(|| Entry {
            time,
            member,
            term,
            command: command.clone(),
            state: None,
        });
        if (first.term, &first.command) != (term, command)
            || (is_genuine && *first.state.get_or_insert(state) != state)
        {
            let (members, term) = ([first.member, member], (first.term == term).then_some(term));
            self.split.get_or_insert(Split { time, index, members, term });
        }
        state
    }

    /// The state with this digest. Among several, it prefers those that lead to the first of the states `sources`.
    pub(super) fn find(&self, digest: u64, sources: &[State]) -> Option<State> {
        let alike = self.by_digest.get(&digest)?;
        let in_past = |source: &State| alike.iter().find(|it| self.includes(*source, **it));
        sources.iter().find_map(in_past).or(alike.last()).copied()
    }

    /// Whether no member had applied this index by `time`.
    pub(super) fn is_newer(&self, index: u64, time: Duration) -> bool {
        self.entries.get(&index).is_none_or(|entry| entry.time > time)
    }

    pub(super) fn revision(&self, state: State) -> i64 {
        self.nodes[state.0].revision
    }

    pub(super) fn is_genuine(&self, state: State) -> bool {
        self.nodes[state.0].is_genuine
    }

    /// The state and all earlier ones, the root last.
    fn ancestry(&self, state: State) -> impl Iterator<Item = State> {
        let parent = |state: &State| (state.0 > 0).then(|| self.nodes[state.0].parent);
        std::iter::successors(Some(state), parent)
    }

    /// Whether `later` has all changes of `earlier`.
    pub(super) fn includes(&self, later: State, earlier: State) -> bool {
        // A parent is older than its children, so its number is lower.
        self.ancestry(later).find(|state| *state <= earlier) == Some(earlier)
    }

    /// Whether each state has a change that the other one lacks.
    pub(super) fn conflict(&self, one: State, other: State) -> bool {
        !self.includes(one, other) && !self.includes(other, one)
    }

    pub(super) fn digest(&self, state: State) -> u64 {
        match self.nodes[state.0].record.as_ref().map(|record| &record.observation) {
            Some(Observation::Applied { digest, .. }) => *digest,
            _ => 0,
        }
    }

    /// The first and the last state with this revision in the history that ends with `end`.
    pub(super) fn at_revision(&self, end: State, revision: i64) -> Option<(State, State)> {
        let earlier = self.ancestry(end).skip_while(|state| self.revision(*state) > revision);
        let mut equal = earlier.take_while(|state| self.revision(*state) == revision);
        let last = equal.next()?;
        Some((equal.last().unwrap_or(last), last))
    }

    /// Whether the rows of `later` show that it does not continue `earlier`. Two histories may write equal rows, and a
    /// compaction may remove all that differ.
    pub(super) fn rows_contradict(&self, later: State, earlier: State) -> bool {
        let (theirs, own) = (Replayed::of(&self.log(later)), Replayed::of(&self.log(earlier)));
        let comparable = theirs.machine.compact_revision() + 1..=own.machine.revision();
        let is_comparable = |(at, _): &(&Revision, &Row)| comparable.contains(&at.main);
        let [their_rows, own_rows] =
            [&theirs, &own].map(|it| it.rows.0.iter().filter(is_comparable));
        self.revision(later) < self.revision(earlier)
            || theirs.machine.compact_revision() < own.machine.compact_revision()
            || their_rows.ne(own_rows)
    }

    /// The last state of each genuine history.
    pub(super) fn ends(&self) -> Vec<State> {
        let genuine = || (0..self.nodes.len()).map(State).filter(|state| self.is_genuine(*state));
        let parents: BTreeSet<State> =
            genuine().skip(1).map(|it| self.nodes[it.0].parent).collect();
        genuine().filter(|state| !parents.contains(state)).collect()
    }

    /// The entries that lead to `end`, as if a member 0 had applied them without gaps.
    pub(super) fn log(&self, end: State) -> Vec<Record> {
        let renumbered = |state: State| {
            let Node { depth, record, .. } = &self.nodes[state.0];
            let mut record = Record { member: 0, ..record.clone()? };
            if let Observation::Applied { index, .. } = &mut record.observation {
                *index = *depth;
            }
            Some(record)
        };
        let mut log: Vec<Record> = self.ancestry(end).filter_map(renumbered).collect();
        log.reverse();
        log
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn applied(index: u64, term: u64, revision: i64, digest: u64) -> Record {
        let observation =
            Observation::Applied { index, term, revision, digest, command: Default::default() };
        Record { time: Duration::ZERO, member: 1, incarnation: 1, observation, witness: None }
    }

    #[test]
    fn two_entries_at_one_index_begin_two_histories() {
        let mut histories = Histories::default();
        let common = histories.apply(State::default(), &applied(1, 1, 2, 10), true);
        let old = histories.apply(common, &applied(2, 1, 3, 20), true);
        assert_eq!(histories.apply(common, &applied(2, 1, 3, 20), true), old);
        assert!(histories.split.is_none());
        assert_eq!(histories.apply(common, &applied(2, 2, 2, 10), true), common);
        assert_eq!(histories.split.map(|split| split.index), Some(2));
        let new = histories.apply(common, &applied(3, 2, 3, 30), true);
        assert!(histories.conflict(old, new) && !histories.conflict(common, new));
        assert_eq!(histories.ends(), [old, new]);
        assert_eq!(histories.at_revision(new, 3), Some((new, new)));
        assert_eq!(histories.at_revision(common, 3), None);
    }

    #[test]
    fn a_changed_value_leads_to_a_conflict_but_to_no_second_history() {
        let mut histories = Histories::default();
        let wrong = histories.apply(State::default(), &applied(1, 1, 2, 10), false);
        let right = histories.apply(State::default(), &applied(1, 1, 2, 11), true);
        let later = histories.apply(wrong, &applied(2, 1, 3, 20), true);
        assert!(histories.conflict(later, right) && histories.split.is_none());
        assert_eq!(histories.ends(), [right]);
        let checked = histories.apply(right, &applied(2, 1, 3, 20), true);
        assert!(histories.conflict(later, checked));
        assert_eq!(
            [later, checked].map(|it| histories.find(20, &[it])),
            [Some(later), Some(checked)]
        );
    }
}
