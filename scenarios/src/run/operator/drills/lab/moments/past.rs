//! Records every state of the cluster, and compares each restore with the recorded state.

use std::collections::BTreeMap;

use detcd_backup_policy::changes::{Moment, Route, Time};
use detcd_machine::{Role, User};
use detcd_node::etcd_format::{ImportError, SnapshotContent};
use jepsen_like::history::KeyValue;

use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::workload::read_snapshot;

/// How much older than a requested time its state may be.
const AGE_MILLIS_MAX: i64 = 7_000;
/// The TTL that the manual gives for a lease that had ended before the job saw it.
const UNKNOWN_TTL: i64 = 60;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct State {
    pub(super) revision: i64,
    pub(super) keys: Vec<KeyValue>,
    pub(super) leases: BTreeMap<i64, i64>,
    pub(super) users: Vec<(String, User)>,
    roles: Vec<(String, Role)>,
}

impl State {
    /// Fails unless a member could start from the snapshot.
    pub(super) fn of(snapshot: &[u8]) -> Checked<Self> {
        let read = || -> Result<Self, ImportError> {
            let content = SnapshotContent::open(&snapshot)?;
            let (state, (revision, keys)) = (content.state()?, read_snapshot(snapshot)?);
            content.machine(state.clone())?;
            let leases = state.leases.iter().map(|&(id, ttl, _)| (id, ttl)).collect();
            Ok(Self { revision, keys, leases, users: state.users, roles: state.roles })
        };
        read().map_err(|error| Trouble::Violation(format!("a snapshot is invalid: {error}")))
    }
}

/// Each state, with the times between which it arose.
#[derive(Default)]
pub(super) struct Past(pub(super) Vec<(Time, Time, State)>);

impl Past {
    pub(super) fn present(&self) -> &State {
        &self.0.last().expect("the first state is known").2
    }

    pub(super) fn at(&self, revision: i64) -> Checked<&State> {
        let found = self.0.iter().map(|(.., state)| state).find(|it| it.revision == revision);
        found.ok_or_else(|| Trouble::Violation(format!("revision {revision} never existed")))
    }

    fn shortly_before(&self, time: Time) -> Vec<&State> {
        let first = self.0.partition_point(|(_, ended, _)| ended.0 < time.0 - AGE_MILLIS_MAX);
        let recent =
            self.0[first.saturating_sub(1)..].iter().take_while(|(began, ..)| *began <= time);
        recent.map(|(.., state)| state).collect()
    }

    pub(super) fn judge(&self, moment: Moment, route: &Route, found: &State) -> Checked {
        let wrong = |part: &'static str| {
            move || format!("a restore of {moment:?} has wrong {part}: {found:?}")
        };
        require(found.keys == self.at(found.revision)?.keys, wrong("keys"))?;
        let candidates = if let Moment::Time(time) = moment {
            let recent = self.shortly_before(time);
            require(recent.iter().any(|it| it.revision == found.revision), wrong("revisions"))?;
            recent
        } else {
            require(moment == Moment::Revision(found.revision), wrong("revisions"))?;
            // Any state from the reported time up to the revision will do, but no later one.
            let later = self.0.iter().filter(|(began, ..)| *began > route.time).map(|(.., it)| it);
            let all = self.shortly_before(route.time).into_iter().chain(later);
            all.filter(|it| it.revision <= found.revision).collect()
        };
        let has_users = |it: &&State| (&it.users, &it.roles) == (&found.users, &found.roles);
        require(candidates.iter().any(has_users), wrong("users"))?;
        let existed = |(id, ttl): (&i64, &i64)| {
            let is_guess = *ttl == UNKNOWN_TTL && !self.present().leases.contains_key(id);
            candidates.iter().filter_map(|it| it.leases.get(id)).any(|it| it == ttl || is_guess)
        };
        let is_lasting = |id: &&i64| candidates.iter().all(|it| it.leases.contains_key(id));
        let is_complete =
            candidates[0].leases.keys().filter(is_lasting).all(|id| found.leases.contains_key(id));
        require(is_complete && found.leases.iter().all(existed), wrong("leases"))
    }
}
