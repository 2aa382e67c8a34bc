//! Decides how the memory budget counts a message, and what happens without room.

use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_budget::{Account, Charge, Reason};
use detcd_config::Config;
use detcd_runtime::Runtime;
use detcd_transport::lacks_memory;
use futures_util::FutureExt as _;
use tonic::{Code, Status};

use super::methods::{self, Method};

/// The state of a call on both of its connections. A message up to this size is never refused.
const CALL_BYTES: usize = 8 << 10;
/// The budget accepts any number of results up to this size, so these count as calls.
const SMALL_BYTES: usize = 128 << 10;
/// A member can send this much of a stream that the proxy does not read.
const WINDOW_BYTES: usize = 1 << 20;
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
        methods::SNAPSHOT | methods::RANGE_STREAM => account.admit_stream(WINDOW_BYTES),
        methods::OBSERVE => account.admit_stream(SMALL_BYTES),
        methods::WATCH | methods::LOCK | methods::CAMPAIGN => account.admit_stream(CALL_BYTES),
        _ => account.admit(CALL_BYTES),
    };
    admitted.map_err(|_| lacks_memory())
}

pub(super) async fn receive(account: Account, bytes: usize) -> Result<Charge, Status> {
    account.receive(bytes).await.map_err(|_| lacks_memory())
}

/// The response of a shared watch cannot wait for room. After this error, its watchers resume by themselves.
pub(super) fn admit_events(account: &Account, bytes: usize) -> Result<Charge, Status> {
    if bytes <= CALL_BYTES {
        return Ok(account.call(bytes));
    }
    account.admit(bytes).map_err(|_| Error::RequestTooManyRequests.into())
}

/// The response of a unary call cannot wait for room, because it would block the connection that all clients share.
pub(super) fn admit_result(account: &Account, bytes: usize) -> Result<Charge, Status> {
    let admitted = if bytes <= CALL_BYTES {
        Some(account.call(bytes))
    } else if bytes <= SMALL_BYTES {
        account.admit(bytes).ok()
    } else {
        let mut charge = account.result();
        charge.grow(bytes).ok().map(|()| charge)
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
    let reserved = account.reserve(bytes).now_or_never();
    if reserved.is_none() {
        account.report(Reason::Memory);
    }
    reserved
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
