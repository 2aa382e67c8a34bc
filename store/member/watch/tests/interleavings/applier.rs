//! A store in which each revision puts the same key, and the thread that changes it.

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_api::Error;
use detcd_machine::{Event, EventKind, KeyValue, Revision};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use shuttle::rand::{Rng, thread_rng};
use shuttle::sync::atomic::{AtomicI64, Ordering};

use crate::history::{Batch, History, HistoryError};
use crate::hub::Hub;

pub(crate) const KEY: &str = "k";
pub(crate) const FIRST_REVISIONS: i64 = 3;
const ENTRIES: usize = 10;

pub(crate) struct Store {
    revision: AtomicI64,
    compacted: AtomicI64,
}

impl Store {
    pub(crate) fn new() -> Self {
        Self { revision: FIRST_REVISIONS.into(), compacted: (-1).into() }
    }

    pub(crate) fn apply_entries(&self, hub: &Hub) {
        let advance = |by| self.revision.fetch_add(by, Ordering::SeqCst) + by;
        for _ in 0..ENTRIES {
            match thread_rng().gen_range(0..10) {
                0 => hub.reset(advance(2)),
                1 | 2 => self.compacted.store(self.revision(), Ordering::SeqCst),
                3 | 4 => hub.revoke(|_, _| Err(Error::PermissionDenied)),
                5 | 6 => hub.revoke(|_, _| Ok(())),
                _ => {
                    let revision = advance(1);
                    hub.publish(revision, &events_of(revision));
                }
            }
        }
        hub.revoke(|_, _| Ok(()));
    }
}

fn events_of(mod_revision: i64) -> Vec<Event> {
    let kv = Arc::new(KeyValue { key: KEY.into(), mod_revision, ..KeyValue::default() });
    vec![Event { kind: EventKind::Put, kv, prev: None }]
}

impl History for Store {
    fn revision(&self) -> i64 {
        self.revision.load(Ordering::SeqCst)
    }

    fn compact_revision(&self) -> i64 {
        self.compacted.load(Ordering::SeqCst)
    }

    fn events(
        &self,
        from: i64,
        to: i64,
        revisions_max: usize,
        _bytes_max: usize,
    ) -> BoxFuture<'static, Result<Batch, HistoryError>> {
        let revisions: Vec<_> =
            (from..=to).take(revisions_max).map(|it| (it, events_of(it))).collect();
        let batch = Batch { through: revisions.last().unwrap().0, revisions };
        let compact_revision = self.compact_revision();
        let is_kept = from >= compact_revision;
        ready(is_kept.then_some(batch).ok_or(HistoryError::Compacted { compact_revision })).boxed()
    }

    fn previous(
        &self,
        _revisions: Vec<Revision>,
    ) -> BoxFuture<'static, Result<BTreeMap<Revision, Arc<KeyValue>>, HistoryError>> {
        ready(Ok(BTreeMap::new())).boxed()
    }
}
