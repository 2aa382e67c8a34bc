//! Counts keys, bytes and writes by prefix: reads all keys once, and then follows their changes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use detcd_api::Grouping;
use detcd_api::etcdserverpb::WatchCreateRequest;
use detcd_api::mvccpb::event::EventType;
use detcd_api::mvccpb::{Event, KeyValue};
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::{AsyncRuntime as _, Instant as _};
use tokio::sync::Notify;

use crate::cli::Global;
use crate::duration::Moment;
use crate::failure::{Failure, Result};
use crate::key_range::KeyRange;
use crate::resumable_watch::ResumableWatch;
use crate::scan::Scan;
use crate::session::Session;

const PREFIXES_MAX: usize = 10_000;
/// The pause before counting again after an error. It is long, because each attempt may read all keys.
const RETRY_PAUSE: Duration = Duration::from_secs(10);

/// A key prefix. `None` is the overflow group, which collects the remaining keys when there are too many prefixes.
pub(super) type Group = Option<Vec<u8>>;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Totals {
    pub(super) keys: i64,
    pub(super) bytes: i64,
    pub(super) writes: u64,
}

#[derive(Debug, Clone)]
pub(super) struct Usage {
    pub(super) groups: BTreeMap<Group, Totals>,
    /// When the count of writes began.
    pub(super) since: Moment,
}

impl Usage {
    fn new() -> Self {
        Self { groups: BTreeMap::new(), since: Moment::now() }
    }

    fn totals(&mut self, grouping: &Grouping, key: &[u8]) -> &mut Totals {
        let group = grouping.of(key).map(<[u8]>::to_vec);
        let fits = self.groups.len() < PREFIXES_MAX || self.groups.contains_key(&group);
        self.groups.entry(group.filter(|_| fits)).or_default()
    }

    /// Updates the totals for the events of whole revisions. Returns `None` if the size of a key's previous value is
    /// unknown, because that value has been compacted.
    fn apply(&mut self, grouping: &Grouping, events: &[Event]) -> Option<()> {
        // `prev_kv` is the value before the whole transaction, which may put a key and then delete it.
        let mut written = BTreeMap::new();
        for event in events {
            let (kv, is_put) = (event.kv.as_ref()?, event.r#type() == EventType::Put);
            let totals = self.totals(grouping, &kv.key);
            totals.writes += 1;
            if !is_put || kv.version > 1 {
                totals.add(written.remove(&kv.key).or(event.prev_kv.as_ref())?, -1);
            }
            if is_put {
                totals.add(kv, 1);
                written.insert(&kv.key, kv);
            }
        }
        Some(())
    }

    fn take(&mut self) -> Self {
        let taken = self.clone();
        self.since = Moment::now();
        self.groups.values_mut().for_each(|totals| totals.writes = 0);
        // Drop empty groups only if the overflow group (`None`) has no keys. Otherwise, a prefix counted there could
        // get a freed slot, and deleting its keys would then decrement the wrong group.
        if self.groups.get(&None).is_none_or(|other| other.keys == 0) {
            self.groups.retain(|_, totals| totals.keys > 0);
        }
        taken
    }
}

impl Totals {
    fn add(&mut self, kv: &KeyValue, sign: i64) {
        self.keys += sign;
        self.bytes += sign * (kv.key.len() + kv.value.len()) as i64;
    }
}

pub(super) struct Tracker {
    pub(super) grouping: Grouping,
    /// The current counts, or a message that explains why they are unavailable.
    state: Mutex<Result<Usage, String>>,
    attempted: Notify,
}

impl Tracker {
    pub(super) fn new(grouping: Grouping) -> Self {
        Self {
            grouping,
            state: Mutex::new(Err("counting keys".to_owned())),
            attempted: Notify::new(),
        }
    }

    /// Returns the current numbers, and restarts the count of writes.
    pub(super) fn take(&self) -> Result<Usage, String> {
        self.state().as_mut().map(Usage::take).map_err(|reason| reason.clone())
    }

    /// Waits until the keys are counted or counting has failed.
    pub(super) async fn first_attempt(&self) {
        self.attempted.notified().await;
    }

    /// Keeps the numbers current. Never returns.
    pub(super) async fn follow(&self, global: &Global) {
        loop {
            let Err(failure) = self.count_and_watch(global).await;
            *self.state() = Err(format!("cannot count keys: {}", failure.into_text()));
            self.attempted.notify_one();
            TokioRuntime::sleep(RETRY_PAUSE).await;
        }
    }

    async fn count_and_watch(&self, global: &Global) -> Result<Infallible> {
        let session = Session::open(global).await?;
        let KeyRange { key, end } = KeyRange::prefix(&self.grouping.prefix);
        let create = WatchCreateRequest {
            start_revision: self.count(&session).await?.saturating_add(1),
            prev_kv: true,
            ..WatchCreateRequest::between(key, end)
        };
        let mut watching = ResumableWatch::new(session, create);
        let compacted = || Failure::error("a compaction overtook the watch; counting again soon");
        loop {
            let response = watching.next().await?;
            if response.compact_revision > 0 {
                return Err(compacted());
            }
            if response.canceled {
                return Err(Failure::error(response.cancel_reason));
            }
            if let Ok(usage) = &mut *self.state() {
                usage.apply(&self.grouping, &response.events).ok_or_else(compacted)?;
            }
        }
    }

    /// Returns the revision at which the keys were counted.
    async fn count(&self, session: &Session) -> Result<i64> {
        let mut usage = Usage::new();
        let mut scan = Scan::begin(session, &self.grouping.prefix, 0).await?;
        while let Some(kv) = scan.next().await? {
            usage.totals(&self.grouping, &kv.key).add(&kv, 1);
            if scan.done.is_multiple_of(1000) {
                *self.state() = Err(format!("counting keys: {} of {}", scan.done, scan.total));
            }
        }
        *self.state() = Ok(usage);
        self.attempted.notify_one();
        Ok(scan.revision())
    }

    fn state(&self) -> MutexGuard<'_, Result<Usage, String>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn totals_stay_exact_beyond_the_limit() {
        let (grouping, mut usage) = (Grouping { prefix: Vec::new(), depth: 1 }, Usage::new());
        let kv =
            |number: usize| KeyValue { key: format!("{number}/k").into(), ..Default::default() };
        for number in 0..PREFIXES_MAX + 2 {
            usage.totals(&grouping, &kv(number).key).add(&kv(number), 1);
        }
        let r#type = EventType::Delete.into();
        for number in [0, 1, PREFIXES_MAX] {
            let event = Event { r#type, kv: Some(kv(number)), prev_kv: Some(kv(number)) };
            usage.apply(&grouping, &[event]).unwrap();
            usage.take();
        }
        assert_eq!((usage.groups.len(), usage.groups[&None].keys), (PREFIXES_MAX + 1, 1));
        assert_eq!(
            usage.apply(&grouping, &[Event { r#type, kv: Some(kv(2)), prev_kv: None }]),
            None
        );
    }

    #[test]
    fn a_transaction_may_put_a_key_and_delete_it() {
        let grouping = Grouping { prefix: Vec::new(), depth: 1 };
        let kv = |value: &'static str, version| KeyValue {
            key: "a/k".into(),
            value: value.into(),
            version,
            ..Default::default()
        };
        for (prev_kv, version) in [(None, 1), (Some(kv("old", 1)), 2)] {
            let mut usage = Usage::new();
            prev_kv.iter().for_each(|it| usage.totals(&grouping, b"a/k").add(it, 1));
            let event = |kind: EventType, kv| Event {
                r#type: kind.into(),
                kv: Some(kv),
                prev_kv: prev_kv.clone(),
            };
            let events =
                [event(EventType::Put, kv("longer", version)), event(EventType::Delete, kv("", 0))];
            usage.apply(&grouping, &events).unwrap();
            let Totals { keys, bytes, writes } = *usage.totals(&grouping, b"a/k");
            assert_eq!((keys, bytes, writes), (0, 0, 2));
        }
    }
}
