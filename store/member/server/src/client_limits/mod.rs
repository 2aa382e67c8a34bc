//! Enforces `--client-limits`.
//!
//! The limits are checked by the member that receives a request, before it is proposed. So
//! they need no replicated state, and members may have different settings during a change.

mod history;
mod key_ranges;
mod rate;
mod size;

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, PoisonError};

use detcd_budget::Reason;
use detcd_config::{ClientLimit, Config, LimitSubject};
use detcd_machine::{Requester, Txn, TxnOp};
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use detcd_telemetry::meter::{counters, gauges};
use openraft_rt::Instant;
use prometheus::core::Collector;
use tonic::Status;

use self::history::History;
use self::rate::Rate;
use self::size::Size;
use crate::admission::Caller;
use crate::{error_mapping, identity};

pub(crate) use self::size::Growth;

#[derive(Debug)]
pub(crate) struct ClientLimits<R: Runtime> {
    begin: R::Instant,
    entries: Arc<Entries>,
}

/// The settings, and the state of their entries.
#[derive(Debug, Default)]
pub(crate) struct Entries(Mutex<(Arc<Config>, Vec<Arc<Entry>>)>);

#[derive(Debug)]
struct Entry {
    limit: ClientLimit,
    rate: Rate,
    size: Option<Size>,
    history: History,
    refusals: AtomicU64,
}

impl<R: Runtime> ClientLimits<R> {
    pub(crate) fn new(entries: Arc<Entries>) -> Self {
        Self { begin: R::Instant::now(), entries }
    }

    /// Checks a request in the form of a transaction. The caller keeps the result until the request is applied.
    pub(crate) async fn admit(
        &self,
        replica: &Replica<R>,
        Caller { by, account }: &Caller,
        request: Txn,
    ) -> Result<Vec<Growth>, Status> {
        let operations = request.operations();
        let mut entries = self.entries.select(replica.config(), |subject| match subject {
            LimitSubject::User(user) => matches!(by, Requester::User { name, .. } if name == user),
            LimitSubject::Prefix(prefix) => {
                operations.iter().any(|op| key(op).starts_with(prefix.as_bytes()))
            }
        });
        if entries.is_empty() {
            return Ok(Vec::new());
        }
        // A client without the permission must not use up a prefix's rate, or learn its size.
        identity::permit(replica, by, &request).await?;
        // A user's refused requests must not use up the rate of a prefix.
        entries.sort_by_key(|it| matches!(it.limit.subject, LimitSubject::Prefix(_)));
        let mut growths = Vec::new();
        for Entry { limit, rate, size, history, refusals } in entries.iter().map(|entry| &**entry) {
            let refuse = |excess: &str, advice: &str| {
                account.report(Reason::Limit);
                refusals.fetch_add(1, Relaxed);
                let subject = &limit.subject;
                Status::resource_exhausted(format!(
                    "etcdserver: {subject} is limited to {excess}; {advice} --client-limits"
                ))
            };
            // The steps of locks and elections have no account. A refused step would leave its key behind.
            if let Some(per_second) = limit.rate.filter(|_| !account.is_unlimited())
                && !rate.take(per_second, self.begin.elapsed())
            {
                return Err(refuse(
                    &format!("{per_second} requests per second"),
                    "slow down, or raise",
                ));
            }
            if let Some(size) = size {
                let admitted = size.admit(replica.state(), limit, &operations).await;
                let admitted = admitted.map_err(|error| error_mapping::range(error.into()))?;
                let growth = admitted.map_err(|excess| refuse(&excess, "delete keys, or raise"))?;
                if let Some(written) = growth.all_written() {
                    let has_room = history.has_room(replica, &limit.subject, written).await;
                    if !has_room.map_err(|error| error_mapping::range(error.into()))? {
                        let excess = "as much history as the database has free space";
                        return Err(refuse(
                            excess,
                            "compact, raise --quota-backend-bytes, or change",
                        ));
                    }
                }
                growths.push(growth);
            }
        }
        Ok(growths)
    }
}

impl Entries {
    pub(crate) fn collectors(&self, config: Arc<Config>) -> [Box<dyn Collector>; 2] {
        let help = "The bytes, keys or rate that --client-limits allows a prefix or user.";
        let limits = gauges("detcd_client_limit", help, &["subject", "resource"]);
        let help = "Requests that an entry of --client-limits has refused.";
        let refusals = counters("detcd_client_limit_refusals_total", help, &["subject"]);
        for entry in self.select(config, |_| true) {
            let ClientLimit { subject, bytes, keys, rate } = &entry.limit;
            let subject = subject.to_string();
            refusals.with_label_values(&[&subject]).inc_by(entry.refusals.load(Relaxed));
            for (resource, max) in [("bytes", bytes), ("keys", keys), ("rate", rate)] {
                if let Some(max) = max {
                    let max = i64::try_from(*max).unwrap_or(i64::MAX);
                    limits.with_label_values(&[subject.as_str(), resource]).set(max);
                }
            }
        }
        [Box::new(limits), Box::new(refusals)]
    }

    /// An entry keeps its state until a reload changes it.
    fn select(
        &self,
        config: Arc<Config>,
        applies: impl Fn(&LimitSubject) -> bool,
    ) -> Vec<Arc<Entry>> {
        let (known, entries) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !Arc::ptr_eq(known, &config) {
            let entry = |limit: &ClientLimit| match entries.iter().find(|it| it.limit == *limit) {
                Some(entry) => Arc::clone(entry),
                None => Arc::new(Entry {
                    limit: limit.clone(),
                    rate: Rate::default(),
                    size: Size::of(limit),
                    history: History::default(),
                    refusals: AtomicU64::default(),
                }),
            };
            *entries = config.client_limits.iter().map(entry).collect();
            *known = config;
        }
        entries.iter().filter(|entry| applies(&entry.limit.subject)).cloned().collect()
    }
}

fn key(op: &TxnOp) -> &[u8] {
    match op {
        TxnOp::Range(range) => &range.key,
        TxnOp::Put(put) => &put.key,
        TxnOp::DeleteRange(delete) => &delete.key,
        TxnOp::Txn(_) => &[],
    }
}
