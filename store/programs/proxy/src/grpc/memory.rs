//! Decides how the memory budget counts a message, and what happens without room.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_budget::{Account, Charge, Reason};
use detcd_config::Config;
use detcd_runtime::Runtime;
use detcd_transport::{exceeds_budget, lacks_memory};
use futures_util::FutureExt as _;
use tonic::{Code, Status};

use super::methods::{self, Method};
use crate::lock;

/// The state of a call on both of its connections. A message up to this size is never refused.
const CALL_BYTES: usize = 8 << 10;
/// The budget accepts any number of results up to this size, so these count as calls.
const SMALL_BYTES: usize = 128 << 10;
/// A member can send this much of a stream that the proxy does not read.
pub(super) const WINDOW_BYTES: u32 = 1 << 20;
/// The flow-control window of an `Observe`. It is smaller, because the responses are small.
pub(super) const OBSERVE_WINDOW_BYTES: u32 = 64 << 10;
/// The proxy needs up to this multiple of a response's size to decode and forward it.
const COPIES: usize = 4;
/// `COPIES` applies only to responses above this size.
const LARGE_BYTES: usize = 1 << 20;
const RECHECK: Duration = Duration::from_millis(50);

/// The value of `--memory-budget-bytes`, or a member's default.
pub(super) fn budget_bytes<R: Runtime>(memory_budget_bytes: usize) -> usize {
    let mut config = Config { memory_budget_bytes, ..Config::default() };
    config.sizes.row_cache_bytes = 0;
    config.client_memory_bytes::<R>()
}

pub(super) fn admit_call(account: &Account, method: Method) -> Result<Charge, Status> {
    let admitted = match method.path {
        methods::LEASE_KEEP_ALIVE | methods::HEALTH_CHECK | methods::STATUS => {
            account.admit_urgent(CALL_BYTES)
        }
        methods::SNAPSHOT | methods::RANGE_STREAM => account.admit_stream(WINDOW_BYTES as usize),
        methods::OBSERVE => account.admit_stream(SMALL_BYTES),
        methods::WATCH | methods::LOCK | methods::CAMPAIGN => account.admit_stream(CALL_BYTES),
        _ => account.admit(CALL_BYTES),
    };
    admitted.map_err(|_| lacks_memory())
}

pub(super) async fn receive(account: Account, bytes: usize) -> Result<Charge, Status> {
    account.receive(bytes).await.map_err(|_| lacks_memory())
}

/// The response of a shared watch cannot wait for room. After an error, its watchers resume by themselves.
pub(super) fn admit_events<R: Runtime>(account: &Account, bytes: usize) -> Result<Charge, Status> {
    if bytes <= CALL_BYTES {
        return Ok(account.call(bytes));
    }
    let peak = if bytes > LARGE_BYTES { bytes.saturating_mul(COPIES) } else { bytes };
    // One response may exceed the budget, but not the memory.
    if exceeds_memory::<R>(bytes) {
        account.report(Reason::Memory);
        tracing::warn!(
            bytes,
            "a watch waits, because its response exceeds the free memory; add memory"
        );
        return Err(exceeds_budget());
    }
    account.admit(peak).map_err(|_| Error::RequestTooManyRequests.into())
}

fn exceeds_memory<R: Runtime>(bytes: usize) -> bool {
    bytes > LARGE_BYTES
        && R::free_memory().is_some_and(|free| free / (COPIES as u64) < bytes as u64)
}

/// The proxy cannot ask for the response to a write again, so it accepts one that exceeds the budget.
pub(super) fn admit_written<R: Runtime>(account: &Account, bytes: usize) -> Result<Charge, Status> {
    let may_exceed_budget = bytes > CALL_BYTES && !exceeds_memory::<R>(bytes);
    match may_exceed_budget.then(|| account.admit_final_result(bytes)) {
        Some(Ok(charge)) => Ok(charge),
        Some(Err(_)) | None => admit_result(account, bytes),
    }
}

/// The memory for the response of a read.
#[derive(Clone)]
pub(super) struct ResultRoom {
    account: Account,
    attempts: Arc<Mutex<Attempts>>,
}

#[derive(Default)]
struct Attempts {
    /// The size of the response that has just been refused.
    refused: Option<usize>,
    /// Keeps the room for the next attempt.
    reserved: Charge,
}

impl ResultRoom {
    pub(super) fn of(account: &Account) -> Self {
        Self { account: account.clone(), attempts: Arc::default() }
    }

    pub(super) fn admit(&self, bytes: usize) -> Result<Charge, Status> {
        let mut attempts = lock(&self.attempts);
        let mut reserved = std::mem::take(&mut attempts.reserved);
        // The result may have grown a little since the last attempt.
        if bytes - bytes / 8 < reserved.bytes() {
            reserved.set(bytes);
            return Ok(reserved);
        }
        drop(reserved);
        admit_result(&self.account, bytes).inspect_err(|_| attempts.refused = Some(bytes))
    }

    /// Waits for the room that the last attempt has lacked. `None` if it has failed for another reason, or if its
    /// response would not even fit alone.
    pub(super) async fn reserve_refused<R: Runtime>(&self) -> Option<()> {
        let (account, bytes) = (&self.account, lock(&self.attempts).refused.take()?);
        let mut reserved = account.result();
        while bytes <= SMALL_BYTES && admit_result(account, bytes).is_err() {
            R::sleep(RECHECK).await;
        }
        while reserved.grow(bytes).is_err() {
            account.wait_for_room(&mut reserved).await.ok()?;
        }
        reserved.settle();
        lock(&self.attempts).reserved = reserved;
        Some(())
    }
}

/// The response of a unary call cannot wait for room, because it would block the connection that all clients share.
pub(super) fn admit_result(account: &Account, bytes: usize) -> Result<Charge, Status> {
    let mut result = account.result();
    let admitted = if bytes <= CALL_BYTES {
        Some(account.call(bytes))
    } else if bytes <= SMALL_BYTES
        && let Ok(charge) = account.admit(bytes)
    {
        Some(charge)
    } else {
        // Reads that wait for their results may hold all the room of calls.
        let may_fit = bytes > SMALL_BYTES || result.has_spare_room();
        (may_fit && result.grow(bytes).is_ok()).then_some(result)
    };
    admitted.ok_or_else(|| {
        account.report(Reason::Memory);
        // Clients repeat a read after `Unavailable`, and take the outcome of a write for unknown.
        let code =
            if account.could_hold(bytes) { Code::Unavailable } else { Code::ResourceExhausted };
        Status::new(
            code,
            "the call was executed, but its result exceeds the free memory budget of the proxy; \
             read fewer keys at a time, or raise --memory-budget-bytes",
        )
    })
}

/// Charges for the copy that replaces an admitted result.
pub(super) fn keep_result(account: &Account, data: Bytes) -> Bytes {
    let mut charge = if data.len() <= SMALL_BYTES { account.call(0) } else { account.result() };
    charge.set(data.len());
    // A stalled connection is closed only if it also holds a response.
    holding(data, (charge, account.response(1)))
}

/// Charges for a response of a stream, if the connection has room.
pub(super) fn try_reserve(account: &Account, bytes: usize) -> Option<Charge> {
    let reserved = account.may_keep(bytes).then(|| account.reserve(bytes).now_or_never()).flatten();
    let Some(mut charge) = reserved else {
        account.report(Reason::Memory);
        return None;
    };
    charge.settle();
    Some(charge)
}

/// Unlike [`Account::reserve`], this takes no place in a queue. A stream that nobody reads would keep that place.
pub(super) async fn reserve<R: Runtime>(account: Account, bytes: usize) -> Charge {
    loop {
        match try_reserve(&account, bytes) {
            Some(charge) => return charge,
            None => R::sleep(RECHECK).await,
        }
    }
}

/// Waits until a watcher could take a large response, because it would otherwise be detached again.
pub(super) async fn room_to_resume<R: Runtime>(account: Account) {
    reserve::<R>(account, LARGE_BYTES).await;
}

/// Keeps `charge` as long as any part of `data` lives.
pub(super) fn holding(data: Bytes, charge: impl Send + 'static) -> Bytes {
    struct Holder<T>(Bytes, T);
    impl<T> AsRef<[u8]> for Holder<T> {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }
    Bytes::from_owner(Holder(data, charge))
}
