//! Tracks how long each member has been continuously connected to the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use detcd_runtime::Runtime;
use openraft_rt::{AsyncRuntime, Instant};

use super::rules::Contact;

type Moment<R> = <R as AsyncRuntime>::Instant;

/// A member counts as healthy after it has been connected for this long (etcd's health interval).
const STEADY_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct Connectivity<R: Runtime> {
    /// For this time, a response counts as proof that its sender is connected.
    patience: Duration,
    /// When this member started. No connection can be older than that.
    started: Moment<R>,
    /// The term that the maps below describe, and when this leader first saw it.
    term: Option<(u64, Moment<R>)>,
    /// For each connected member, the time since which it has been connected.
    since: BTreeMap<u64, Moment<R>>,
    /// The members that have responded within `patience`.
    responsive: BTreeSet<u64>,
    /// The members that responded to the last liveness probe, with the time of that probe.
    confirmed: BTreeMap<u64, Moment<R>>,
    /// The members that failed a liveness probe, with the time of the failure. Their earlier responses are ignored.
    missed: BTreeMap<u64, Moment<R>>,
}

impl<R: Runtime> Connectivity<R> {
    pub(super) fn new(patience: Duration) -> Self {
        Self {
            patience,
            started: Instant::now(),
            term: None,
            since: BTreeMap::new(),
            responsive: BTreeSet::new(),
            confirmed: BTreeMap::new(),
            missed: BTreeMap::new(),
        }
    }

    /// Updates which members are connected. `answered` contains the time of each member's last response to the leader
    /// of `term`.
    ///
    /// A member with a slow disk responds late, but answers pings at once. So a connected member stays connected while
    /// `has_connection` returns true for it.
    pub(super) fn note(
        &mut self,
        term: u64,
        now: Moment<R>,
        answered: impl Iterator<Item = (u64, Moment<R>)>,
        has_connection: impl Fn(u64) -> bool,
    ) {
        let begin = match self.term {
            Some((known, begin)) if known == term => begin,
            _ => {
                self.since.clear();
                self.confirmed.clear();
                self.missed.clear();
                self.term = Some((term, now));
                now
            }
        };
        // A new leader does not know how long its peers have been connected. So that an election does not make them all
        // look unhealthy, a peer that responds right after the election counts as connected since this member started.
        let is_new = now.saturating_duration_since(begin) < self.patience;
        let counts = |(id, at): &(u64, Moment<R>)| {
            let is_fresh = now.saturating_duration_since(*at) < self.patience;
            is_fresh && self.missed.get(id).is_none_or(|missed| at > missed)
        };
        let confirmed = self.confirmed.iter().map(|(id, at)| (*id, *at));
        let alive: BTreeMap<u64, Moment<R>> = answered.chain(confirmed).filter(counts).collect();
        self.since.retain(|id, _| alive.contains_key(id) || has_connection(*id));
        for id in alive.keys() {
            let was_there = is_new && !self.missed.contains_key(id);
            self.since.entry(*id).or_insert(if was_there { self.started } else { now });
        }
        self.responsive = alive.into_keys().collect();
    }

    pub(super) fn is_responsive(&self, id: u64) -> bool {
        self.responsive.contains(&id)
    }

    /// Whether member `id` counts as connected, or this leader was elected too recently to know.
    pub(super) fn may_be_present(&self, id: u64) -> bool {
        let is_new = self.term.is_none_or(|(_, begin)| begin.elapsed() < self.patience);
        is_new || self.since.contains_key(&id)
    }

    /// Records which of the `asked` members have answered a liveness probe.
    pub(super) fn note_probe(&mut self, asked: &[u64], present: &BTreeSet<u64>) {
        let now = Instant::now();
        self.confirmed = present.iter().map(|id| (*id, now)).collect();
        for gone in asked.iter().filter(|id| !present.contains(id)) {
            self.since.remove(gone);
            self.missed.insert(*gone, now);
        }
    }

    pub(super) fn contact(&self, id: u64) -> Contact {
        match self.since.get(&id) {
            None => Contact::Lost,
            Some(since) if since.elapsed() >= STEADY_AFTER => Contact::Steady,
            Some(_) => Contact::Recent,
        }
    }
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;

    use super::*;

    #[test]
    fn a_silent_member_stays_connected_only_while_its_connection_is_open() {
        let patience = Duration::from_secs(1);
        let mut contacts = Connectivity::<TokioRuntime>::new(patience);
        let begin = contacts.started;
        for now in [begin, begin + 3 * patience] {
            contacts.note(1, now, [(2, begin), (3, begin)].into_iter(), |id| id == 2);
        }
        assert_ne!(contacts.contact(2), Contact::Lost);
        assert!(!contacts.is_responsive(2));
        assert_eq!(contacts.contact(3), Contact::Lost);
        contacts.note_probe(&[2], &BTreeSet::new());
        assert_eq!(contacts.contact(2), Contact::Lost);
    }
}
