//! Members of different releases apply the same log, so the machine must store what earlier releases store.

mod series;

use std::collections::BTreeMap;

use bytes::Bytes;
use detcd_machine::{Change, Import, Machine, MetaKey, Restorer};

use self::series::Series;
use crate::support::Store;

/// The result of [`Written`] with the state machine of commit 0b2ed7c2.
const CHECKSUM: u32 = 3_248_539_706;

/// A checksum of all rows that entries write, and of the replicated metadata after each entry.
#[derive(Default)]
struct Written {
    meta: BTreeMap<MetaKey, Bytes>,
    checksum: u32,
}

impl Written {
    fn add(&mut self, entry: Vec<Change>) {
        let mut parts = Vec::new();
        for change in entry {
            match change {
                Change::Put { revision, row } => {
                    parts.extend([revision.to_bytes().to_vec(), row.encode()]);
                }
                // Each member compacts at its own pace.
                Change::SetMeta {
                    key: MetaKey::CompactionDone | MetaKey::CompactionHashes,
                    ..
                }
                | Change::Remove { .. } => {}
                Change::SetMeta { key, value } => _ = self.meta.insert(key, value),
                Change::RemoveMeta { key } => _ = self.meta.remove(&key),
            }
        }
        parts.extend(self.meta.iter().flat_map(|(key, value)| [key.encode(), value.to_vec()]));
        self.checksum = crc32c::crc32c_append(self.checksum, &parts.concat());
    }
}

/// The replicated metadata.
fn describe(machine: &Machine) -> Import {
    let (auth, leases) = (machine.auth(), machine.leases().iter());
    Import {
        revision: machine.revision(),
        compacted: Some(machine.compact_revision()).filter(|revision| *revision >= 0),
        digest: machine.digest(),
        auth: (auth.is_enabled(), auth.revision()),
        users: auth.users().clone().into_iter().collect(),
        roles: auth.roles().clone().into_iter().collect(),
        alarms: machine.alarms().collect(),
        leases: leases.map(|(id, lease)| (id, lease.ttl, lease.remaining_ttl)).collect(),
        members: machine.members().values().cloned().collect(),
        removed: machine.removed_members().iter().copied().collect(),
        cluster_version: machine.cluster_version(),
        downgrade: machine.downgrade(),
    }
}

#[test]
fn a_fixed_log_stores_what_earlier_releases_store_despite_restarts_and_compactions() {
    let (mut machine, mut store, mut written) =
        (Machine::new(), Store::default(), Written::default());
    let (mut series, mut events) = (Series::default(), Series::default());
    for _ in 0..3_000 {
        let (requester, command) = series.command(&machine);
        written.add(store.apply_by(&mut machine, &requester, &command).changes);
        if let Some(ids) = series.removal() {
            let changes = machine.remove_members(&ids);
            store.keep(&changes);
            written.add(changes);
        }
        if events.below(3) == 0 && machine.compaction_pending() {
            store.keep(&machine.compact_step(1 + events.below(4) as usize, None));
        }
        if events.below(30) == 0 {
            let before = (machine.live_keys(usize::MAX), describe(&machine));
            let mut import = Restorer::new(before.1.clone().into_meta()).unwrap();
            store.rows().for_each(|(revision, row)| import.row(revision, (&row).into()).unwrap());
            machine = store.restore();
            for machine in [&machine, &import.finish().unwrap()] {
                assert_eq!((machine.live_keys(usize::MAX), describe(machine)), before);
            }
            assert_exact_lengths(&written.meta);
        }
    }
    assert_eq!(written.checksum, CHECKSUM);
}

fn assert_exact_lengths(meta: &BTreeMap<MetaKey, Bytes>) {
    for (key, value) in meta.iter().filter(|(_, value)| !value.is_empty()) {
        for wrong in [value.slice(..value.len() - 1), [&value[..], &[0xff]].concat().into()] {
            let mut meta = meta.clone();
            meta.insert(key.clone(), wrong);
            assert!(Restorer::new(meta).is_err(), "{key:?} may have another length");
        }
    }
}
