//! Compares the revision, the leases and the users of a restored moment with the model's states at that time.

use std::collections::{BTreeMap, BTreeSet};

use detcd_node::etcd_format::{ImportError, SnapshotContent};
use jepsen_like::calls::{Moment, Timeline};
use jepsen_like::history::Micros;
use jepsen_like::model::{Grant, Span};

use super::findings::DETAILS;

/// How much older than its time a restored state may be.
const AGE_MAX: Micros = 7_000_000;
/// The TTL that the manual gives for a lease that had ended before the job saw it.
const UNKNOWN_TTL: i64 = 60;

/// A user with one of its roles, or a role with the range of one of its permissions.
type Account = (Option<String>, Option<String>, Option<(Vec<u8>, Vec<u8>)>);

/// `time` is the time that was asked for, or the one that the route to a revision reports.
pub(super) fn check(
    timeline: &Timeline,
    snapshot: &[u8],
    revision: i64,
    (time, is_asked): (Micros, bool),
    slack: Micros,
) -> Result<(), String> {
    let (leases, accounts) =
        read(snapshot).map_err(|error| format!("a restore is invalid: {error}"))?;
    // Times in backups are in whole milliseconds.
    let end = if is_asked { time + 1_000 } else { Micros::MAX };
    let recent = timeline.during(time.saturating_sub(AGE_MAX + slack)..end);
    // A revision may come with any earlier leases and users, but with no later ones.
    let candidates: Vec<&Moment> =
        recent.iter().filter(|it| is_asked || it.revision <= revision).collect();
    // The job reads the lease of a key later, when another lease may have got its id.
    let (later, all) = (timeline.during(time..Micros::MAX), Span::everything());
    let attached =
        BTreeSet::from_iter(timeline.store().keys.span_at(&all, revision).map(|it| it.lease));
    let has_existed = |(id, ttl): (&i64, &i64)| {
        let has_ttl = |it: &Moment| it.tables.leases.get(id) == Some(ttl);
        let is_guessed =
            *ttl == UNKNOWN_TTL || (attached.contains(id) && later.iter().any(has_ttl));
        candidates.iter().any(|it| has_ttl(it) || (is_guessed && it.tables.leases.contains_key(id)))
    };
    let is_lasting = |id: &&i64| candidates.iter().all(|it| it.tables.leases.contains_key(id));
    let mut lasting =
        candidates.iter().take(1).flat_map(|it| it.tables.leases.keys()).filter(is_lasting);
    let mut states: Vec<_> = candidates.iter().map(|it| &it.tables.accounts).collect();
    states.dedup();
    let part = if !candidates.iter().any(|it| it.revision == revision) {
        "revision"
    } else if !states.iter().any(|it| of_model(&it.grants()) == accounts) {
        "users"
    } else if !(leases.iter().all(has_existed) && lasting.all(|id| leases.contains_key(id))) {
        "leases"
    } else {
        return Ok(());
    };
    Err(format!(
        "a restore has the wrong {part}{DETAILS}at {time} µs, revision {revision}, leases {leases:?}, {accounts:?}"
    ))
}

/// Fails unless a member could start from the snapshot.
fn read(snapshot: &[u8]) -> Result<(BTreeMap<i64, i64>, BTreeSet<Account>), ImportError> {
    let content = SnapshotContent::open(&snapshot)?;
    let state = content.state()?;
    content.machine(state.clone())?;
    let mut accounts = BTreeSet::new();
    for (name, user) in state.users {
        let roles = user.roles.into_iter().map(Some).chain([None]);
        accounts.extend(roles.map(|role| (Some(name.clone()), role, None)));
    }
    for (name, role) in state.roles {
        let ranges =
            role.permissions.iter().map(|it| Some((it.key.to_vec(), it.range_end.to_vec())));
        accounts.extend(ranges.chain([None]).map(|range| (None, Some(name.clone()), range)));
    }
    Ok((state.leases.iter().map(|&(id, ttl, _)| (id, ttl)).collect(), accounts))
}

fn of_model(grants: &[Grant]) -> BTreeSet<Account> {
    let account = |Grant { user, role, permission }: &Grant| {
        let range = permission
            .as_ref()
            .map(|(key, end, _)| (key.as_bytes().to_vec(), end.as_bytes().to_vec()));
        (user.clone(), role.clone(), range.filter(|_| user.is_none()))
    };
    grants.iter().map(account).collect()
}
