//! Reduces a history to the protocol states that it went through.
//!
//! A state leaves out member numbers, terms and indexes, and keeps only how two members compare. So there are finitely
//! many states, and a new one is a situation that no earlier run had.

use std::cmp::Ordering;
use std::collections::{BTreeMap, HashSet};
use std::mem::{Discriminant, discriminant};

use jepsen_like::history::{Event, History, MemberId};
use jepsen_like::observation::{Fact, LogId, Role};

/// What happened to a member, and how it compared with one other member afterwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct State {
    fact: Discriminant<Fact>,
    /// `None` for a member that is down.
    roles: [Option<Role>; 2],
    are_joint: [bool; 2],
    term: Ordering,
    last_term: Ordering,
    last_index: Ordering,
    needs_snapshot: bool,
    has_uncommitted: bool,
    has_old_tail: bool,
}

#[derive(Debug, Default)]
struct Member {
    role: Option<Role>,
    is_joint: bool,
    term: u64,
    last: LogId,
    committed: u64,
    purged: u64,
}

impl Member {
    fn learn(&mut self, fact: &Fact) {
        match fact {
            Fact::Started { term, last_log, .. } => {
                (self.role, self.term, self.last) = (Some(Role::Follower), *term, *last_log);
            }
            Fact::Stopped => self.role = None,
            Fact::Role { role, term } => (self.role, self.term) = (Some(*role), *term),
            Fact::Appended { last, .. } | Fact::Truncated { last } => self.last = *last,
            Fact::Committed { last } => self.committed = last.index,
            Fact::Purged { last } => (self.purged, self.last) = (last.index, self.last.max(*last)),
            Fact::Membership { voters, .. } => self.is_joint = voters.len() > 1,
            _ => {}
        }
    }

    fn beside(&self, other: &Self, fact: &Fact) -> State {
        State {
            fact: discriminant(fact),
            roles: [self.role, other.role],
            are_joint: [self.is_joint, other.is_joint],
            term: self.term.cmp(&other.term),
            last_term: self.last.term.cmp(&other.last.term),
            last_index: self.last.index.cmp(&other.last.index),
            needs_snapshot: self.last.index < other.purged,
            has_uncommitted: self.committed < self.last.index,
            has_old_tail: self.last.term < self.term,
        }
    }
}

pub(super) fn of(history: &History) -> HashSet<State> {
    let mut members: BTreeMap<MemberId, Member> = BTreeMap::new();
    let mut states = HashSet::new();
    for event in &history.events {
        let Event::Observed(seen) = event else { continue };
        members.entry(seen.member).or_default().learn(&seen.fact);
        let others = members.iter().filter(|(number, _)| **number != seen.member);
        states.extend(others.map(|(_, other)| members[&seen.member].beside(other, &seen.fact)));
    }
    states
}
