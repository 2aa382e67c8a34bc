//! Reads the users, the leases and the revision of a cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_api::etcdserverpb::RangeRequest;
use detcd_runtime::Runtime;
use futures_util::future::try_join_all;
use futures_util::stream;

use super::connection::{Connection, text, within};
use super::file::{State, Users};
use super::summary::{Leases, checksum};
use super::{ChangeSite, Summary, Time};

const PARALLEL_CALLS: usize = 64;
/// Users that took longer to read may be too old for the time of the probe.
const USERS_AGE_MAX: Duration = Duration::from_secs(1);

pub(super) struct Probe {
    pub(super) revision: i64,
    /// Nothing in the probe happened after this time.
    pub(super) time: Time,
    /// How long reading the revision took.
    pub(super) delay: Duration,
    /// Its last change is still the stored one.
    pub(super) state: State,
    pub(super) leases: Leases,
    /// Present if they differ from the stored ones.
    pub(super) users: Option<Users>,
    /// Whether the users changed again during a slow download.
    pub(super) is_outdated: bool,
}

impl Probe {
    pub(super) async fn take<R: Runtime>(
        site: &impl ChangeSite,
        member: &dyn Connection,
        (stored, known): (&State, Option<&Leases>),
        turn: usize,
        patience: Duration,
    ) -> Result<Self, String> {
        let began = Time::now::<R>();
        // This call is linearizable, so the member's leases are up to date after it.
        let auth = within::<R, _>(patience, member.auth_status()).await.map_err(text)?;
        let (mut state, mut users) = (stored.clone(), None);
        if (auth.enabled, auth.auth_revision) != (state.auth_enabled, state.auth_revision) {
            let summary = read_users::<R>(site, member, patience).await?;
            if summary.state.auth_revision < auth.auth_revision {
                return Err("a snapshot has outdated users".to_owned());
            }
            state = State { last_change: state.last_change, ..summary.state };
            users = Some(summary.users);
        }

        let listed = within::<R, _>(patience, member.leases()).await.map_err(text)?.leases;
        let ids = listed.iter().map(|lease| lease.id).collect();
        let (mut leases, unknown) = split_leases(ids, known, turn);
        leases.extend(read_leases::<R>(member, unknown, patience).await?);
        state.leases = checksum(&leases);

        let mut is_outdated = false;
        if users.is_some() && Time::now::<R>().since(began) > USERS_AGE_MAX {
            let again = within::<R, _>(patience, member.auth_status()).await.map_err(text)?;
            is_outdated =
                (again.enabled, again.auth_revision) != (state.auth_enabled, state.auth_revision);
        }

        // The revision comes last, so that a restored revision never gets users from after the next write.
        let asked = Time::now::<R>();
        let read = member.range(RangeRequest { count_only: true, ..RangeRequest::key("health") });
        let header = within::<R, _>(patience, read).await.map_err(text)?.header.unwrap_or_default();
        let time = Time::now::<R>();
        Ok(Self {
            revision: header.revision,
            time,
            delay: time.since(asked),
            state,
            leases,
            users,
            is_outdated,
        })
    }
}

/// Returns the leases that keep their known TTL, and the ids whose TTL must be read. A client may grant an id again with
/// another TTL, which no list shows. So the known leases are read again in groups, and `turn` selects one.
fn split_leases(
    ids: BTreeSet<i64>,
    known: Option<&Leases>,
    turn: usize,
) -> (Leases, BTreeSet<i64>) {
    let groups = ids.len().div_ceil(PARALLEL_CALLS);
    let (mut kept, mut unknown) = (Leases::new(), BTreeSet::new());
    for (place, id) in ids.into_iter().enumerate() {
        let is_due = place % groups == turn % groups;
        match known.and_then(|known| known.get(&id)).filter(|_| !is_due) {
            Some(ttl) => _ = kept.insert(id, *ttl),
            None => _ = unknown.insert(id),
        }
    }
    (kept, unknown)
}

/// Only a snapshot has the hashes of the passwords.
async fn read_users<R: Runtime>(
    site: &impl ChangeSite,
    member: &dyn Connection,
    patience: Duration,
) -> Result<Summary, String> {
    let responses = within::<R, _>(patience, member.snapshot_without_keys()).await.map_err(text)?;
    let pieces = stream::try_unfold(responses, move |mut responses| async move {
        let piece = within::<R, _>(patience, responses.message()).await.map_err(text)?;
        Ok(piece.map(|piece| (piece.blob, responses)))
    });
    let scratch = site.scratch()?;
    site.collect(Box::pin(pieces), &scratch).await?;
    site.summarize(&scratch).await
}

/// Leaves out the leases that have ended.
pub(super) async fn read_leases<R: Runtime>(
    member: &dyn Connection,
    ids: BTreeSet<i64>,
    patience: Duration,
) -> Result<Leases, String> {
    let mut leases = Leases::new();
    for ids in Vec::from_iter(ids).chunks(PARALLEL_CALLS) {
        let calls = try_join_all(ids.iter().map(|id| member.time_to_live(*id)));
        let found = within::<R, _>(patience, calls).await.map_err(text)?;
        leases
            .extend(found.iter().filter(|it| it.granted_ttl > 0).map(|it| (it.id, it.granted_ttl)));
    }
    Ok(leases)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_known_lease_is_read_again_but_few_at_a_time() {
        let known: Leases = (1..=200).map(|id| (id, 60)).collect();
        let mut unread: BTreeSet<i64> = known.keys().copied().collect();
        for turn in 0..4 {
            let (kept, read) = split_leases((1..=201).collect(), Some(&known), turn);
            assert!(read.contains(&201) && read.len() <= PARALLEL_CALLS + 1);
            assert_eq!(kept.len() + read.len(), 201);
            unread.retain(|id| !read.contains(id));
        }
        assert_eq!(unread, BTreeSet::new());
    }
}
