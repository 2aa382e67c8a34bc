//! Compares the standby database with etcd.
//!
//! etcd's `HashKV` is unusable: the member applies no write until it has read its whole database, and leases expire.
//! So the snapshot is hashed instead, and small reads check the entries that were applied since.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::RangeRequest;
use detcd_etcd_format::{ImportError, RowHasher, SnapshotContent};
use detcd_machine::{Machine, Restorer, Revision, RowRef};
use detcd_runtime::Runtime;
use futures_util::TryStreamExt as _;
use prost::Message as _;

use super::roll_call::publish;
use super::standby::Standby;
use super::tail::glance;
use super::{Etcd, MoveError, Progress, Signal};
use crate::takeover::Folders;

/// A read of etcd's database can mix two commits, and a compaction can remove the compared revision.
const ATTEMPTS: usize = 3;
/// By default, etcd commits its database twice in this time.
const ATTEMPT_PAUSE: Duration = Duration::from_millis(200);
/// A sample has at most this many keys, from as many revisions.
const SAMPLE: usize = 200;
/// etcd may be slow after it has sent a snapshot.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) async fn compare<R: Runtime>(
    standby: &mut Standby<R>,
    folders: &Folders,
    etcd: &dyn Etcd,
) -> Result<(), MoveError> {
    etcd.report(Progress::Comparing);
    let snapshot_revision = standby.state.with_machine(Machine::revision);
    let (own, theirs) = (
        fold(standby, 0..=snapshot_revision, hasher(), RowHasher::take).await?.finish(),
        standby.snapshot_hash,
    );
    if own != theirs {
        return Err(MoveError::Differs(format!("its hash: {own} instead of {theirs}")));
    }
    if etcd.has_unreliable_snapshots() {
        // etcd's database may still equal the faulty snapshot. The start of another snapshot forces a commit.
        mark_present::<R>(etcd).await?;
        etcd.snapshot().try_next().await.map_err(MoveError::Etcd)?;
    }
    // The metadata comes first: an idle etcd does not store its applied index, so the standby must not pass it.
    let mut has_metadata = false;
    let mut problem =
        MoveError::Differs("its leases, users, roles, alarms or compacted revision".to_owned());
    for _ in 0..ATTEMPTS {
        has_metadata = has_metadata || has_same_metadata(standby, folders, etcd).await?;
        if has_metadata {
            advance(standby, etcd, |_| false).await?;
            match compare_keys(standby, snapshot_revision, etcd).await {
                Err(error @ MoveError::Etcd(_)) => problem = error,
                verdict => return verdict,
            }
        }
        R::sleep(ATTEMPT_PAUSE).await;
    }
    Err(problem)
}

pub(super) fn snapshot_hash(content: &SnapshotContent<'_>) -> Result<u32, ImportError> {
    let mut hasher = hasher();
    content.rows(|revision, row| {
        hasher.take(revision, row);
        Ok(())
    })?;
    Ok(hasher.finish())
}

/// Includes the rows that a compaction has yet to remove.
fn hasher() -> RowHasher {
    RowHasher::new(-1, Vec::new())
}

/// Passes the standby's rows in `revisions` to `take`.
async fn fold<R: Runtime, T: Send + 'static>(
    standby: &Standby<R>,
    revisions: RangeInclusive<i64>,
    mut target: T,
    take: fn(&mut T, Revision, RowRef<'_>),
) -> Result<T, MoveError> {
    let end = Revision { main: revisions.end() + 1, sub: 0 };
    let mut next = Some(Revision { main: *revisions.start(), sub: 0 });
    while let Some(from) = next {
        (target, next) = standby.state.storage().fold(from, end, target, take).await?;
    }
    Ok(target)
}

async fn has_same_metadata<R: Runtime>(
    standby: &mut Standby<R>,
    folders: &Folders,
    etcd: &dyn Etcd,
) -> Result<bool, MoveError> {
    let (applied, digest, compacted) = glance::<R, _>(folders, stored_metadata).await?;
    // In releases with unreliable snapshots, etcd's database file can also lack its last entry.
    for index in applied.saturating_sub(etcd.has_unreliable_snapshots().into())..=applied {
        advance(standby, etcd, |standby| standby.state.applied_index() >= index).await?;
        let own =
            standby.state.with_machine(|it| (it.metadata_digest(), it.compact_revision().max(0)));
        if own == (digest, compacted) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn stored_metadata(content: &SnapshotContent<'_>) -> Result<(u64, u64, i64), ImportError> {
    let (applied, state) = (content.membership()?.applied, content.state_without_keys()?);
    let digest = Restorer::new(state.into_meta())?.finish()?.metadata_digest();
    Ok((applied, digest, content.compacted()?.unwrap_or(0)))
}

/// Compares the number of keys, and the keys that have changed first and last since the snapshot.
///
/// If the snapshot lacks a write, a competing transaction can succeed in its place. Later writes can hide that, so the
/// first keys are read at the earliest revision that is left.
async fn compare_keys<R: Runtime>(
    standby: &Standby<R>,
    snapshot_revision: i64,
    etcd: &dyn Etcd,
) -> Result<(), MoveError> {
    let (newest, compacted) =
        standby.state.with_machine(|it| (it.revision(), it.compact_revision()));
    let earliest = (snapshot_revision + 1).max(compacted).min(newest);
    let revisions = snapshot_revision + 1..=newest.min(snapshot_revision + SAMPLE as i64);
    let first = fold(standby, revisions, BTreeSet::new(), keep_first).await?;
    let revisions = (newest - SAMPLE as i64).max(0) + 1..=newest;
    let last = BTreeSet::from_iter(fold(standby, revisions, VecDeque::new(), keep_last).await?);
    let mut requests = vec![(newest, RangeRequest { count_only: true, ..RangeRequest::all() })];
    for (keys, at) in [(first, earliest), (last, newest)] {
        requests.extend(keys.into_iter().map(|key| (at, RangeRequest::key(key))));
    }
    for (revision, request) in requests {
        let request = RangeRequest { revision, serializable: true, ..request };
        let range = detcd_convert::range(request.clone());
        let own = standby.state.range(&range).await.map_err(io::Error::other)?;
        let theirs = etcd.range(request).await.map_err(MoveError::Etcd)?;
        let mut value = Vec::new();
        (0..own.kvs.count()).for_each(|at| own.kvs.encode(at, &mut value));
        if own.count != theirs.count
            || !theirs.kvs.iter().flat_map(|it| it.encode_to_vec()).eq(value)
        {
            return Err(MoveError::Differs(format!("its keys at revision {revision}")));
        }
    }
    Ok(())
}

fn keep_first(keys: &mut BTreeSet<Bytes>, _: Revision, row: RowRef<'_>) {
    if keys.len() < SAMPLE {
        keys.insert(Bytes::copy_from_slice(row.key));
    }
}

fn keep_last(keys: &mut VecDeque<Bytes>, _: Revision, row: RowRef<'_>) {
    if keys.len() == SAMPLE {
        keys.pop_front();
    }
    keys.push_back(Bytes::copy_from_slice(row.key));
}

/// Applies entries until `is_there`, but no further than to the present.
async fn advance<R: Runtime>(
    standby: &mut Standby<R>,
    etcd: &dyn Etcd,
    is_there: impl Fn(&Standby<R>) -> bool,
) -> Result<(), MoveError> {
    let (mark, revision) = mark_present::<R>(etcd).await?;
    while !is_there(standby) {
        if standby.apply_next().await? == Some(mark) {
            return standby.require_revision(revision);
        }
    }
    Ok(())
}

/// Returns the mark, and etcd's revision at the mark.
async fn mark_present<R: Runtime>(etcd: &dyn Etcd) -> Result<(Signal, i64), MoveError> {
    let attempt = || async {
        let mark = Signal::Mark(R::random_u64());
        publish::<R>(etcd, mark, PATIENCE).await.map(|revision| (mark, revision))
    };
    // The first write may find that its token or its connection has ended during the conversion.
    match attempt().await {
        Ok(marked) => Ok(marked),
        Err(_) => attempt().await.map_err(MoveError::Etcd),
    }
}
