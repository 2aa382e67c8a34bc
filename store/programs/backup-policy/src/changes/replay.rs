//! Reads the history up to a moment: the rows of a snapshot, and then the stored changes.

use std::collections::BTreeMap;

use bytes::Bytes;
use detcd_api::mvccpb::KeyValue;
use detcd_bolt::ReadAt;
use detcd_etcd_format::{ImportError, SnapshotContent};
use detcd_machine::{Revision, RowRef, ValueHeader};

use super::file::{Changes, Users};
use super::summary::Leases;
use super::{FileName, Route};

/// The TTL of a lease that had ended before the recorder could ask for it.
const UNKNOWN_TTL: i64 = 60;

/// Its methods block the thread, and hold one file of changes in memory.
pub struct Replay<'a> {
    pub route: &'a Route,
    /// The snapshot of the route. The caller has checked its hash.
    pub snapshot: &'a dyn ReadAt,
    /// Reads a file of the route.
    pub read: &'a (dyn Fn(FileName) -> Result<Bytes, String> + Sync),
}

/// The state besides the keys.
pub(super) struct Metadata {
    pub(super) leases: Leases,
    /// `None` if they are those of the snapshot.
    pub(super) users: Option<Users>,
}

type Take<'a> = &'a mut dyn FnMut(Revision, RowRef<'_>) -> Result<(), String>;

impl Replay<'_> {
    /// Passes all rows to `take` in revision order.
    pub(super) fn run(&self, take: Take<'_>) -> Result<Metadata, String> {
        let Route { backup, files, revision, .. } = self.route;
        let mut attached = BTreeMap::new();
        let mut take = |place, row: RowRef<'_>| {
            match row.value.map_or(0, |(header, _)| header.lease) {
                0 => attached.remove(row.key),
                lease => attached.insert(row.key.to_vec(), lease),
            };
            take(place, row)
        };
        let (main, leases) = self.snapshot_rows(&mut take)?;
        let mut last = Revision { main, sub: 0 };
        let (mut metadata, mut ttls) = (Metadata { leases, users: None }, Leases::new());
        for name in files {
            let changes = name.decode(backup, (self.read)(*name)?)?;
            if !changes.lead(last.main, *name) {
                return Err(name.misfit(backup));
            }
            for event in &changes.events {
                let sub = if event.mod_revision == last.main { last.sub + 1 } else { 0 };
                last = Revision { main: event.mod_revision, sub };
                if last.main <= *revision {
                    take(last, row(event))?;
                }
            }
            ttls.extend(changes.used.iter().chain(&changes.granted).map(|it| (it.id, it.ttl)));
            if name.revision <= *revision {
                metadata.apply(changes);
            }
        }
        // A key proves that its lease existed, even if no mark has listed it.
        for id in attached.into_values() {
            metadata.leases.entry(id).or_insert(ttls.get(&id).copied().unwrap_or(UNKNOWN_TTL));
        }
        Ok(metadata)
    }

    /// Returns the snapshot's revision and leases.
    fn snapshot_rows(&self, take: Take<'_>) -> Result<(i64, Leases), String> {
        let state = SnapshotContent::open(self.snapshot).and_then(|content| {
            content.state_with_rows(&mut |place, row| take(place, row).map_err(ImportError::Taken))
        });
        let state = state.map_err(|error| error.to_string())?;
        Ok((state.revision, state.leases.iter().map(|&(id, ttl, _)| (id, ttl)).collect()))
    }
}

impl Metadata {
    fn apply(&mut self, changes: Changes) {
        if changes.has_all_leases {
            self.leases.clear();
        }
        for id in &changes.revoked {
            self.leases.remove(id);
        }
        self.leases.extend(changes.granted.iter().map(|lease| (lease.id, lease.ttl)));
        self.users = changes.users.or(self.users.take());
    }
}

fn row(event: &KeyValue) -> RowRef<'_> {
    let KeyValue { create_revision, mod_revision, version, lease, .. } = *event;
    let header = ValueHeader { create_revision, mod_revision, version, lease };
    RowRef { key: &event.key, value: (version > 0).then_some((header, &event.value)) }
}
