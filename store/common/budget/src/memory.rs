//! Charges a client for memory, and makes it wait without room.

use std::future::pending;
use std::pin::pin;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, select};
use tokio::sync::Mutex;

use crate::account::{Account, Connection, Open};
use crate::pool::{
    Charge, DRAINED_BYTES, Exhausted, GUARANTEED_BYTES, INPUT, Kind, Need, OUTPUT, REPLIES, Share,
    vital_part,
};
use crate::{CONNECTION_WINDOW_BYTES, READ_STEPS, Reason, Turn};

/// How often waiting work looks for memory that other connections have freed.
const RECHECK: Duration = Duration::from_millis(100);
/// The allocator may need this long to return freed memory to the kernel.
const RELEASE_TIME: Duration = Duration::from_secs(2);
/// A request up to this size never waits.
const SMALL_REQUEST_BYTES: usize = 16 << 10;
/// Waiting requests must leave a part of the connection's window to the requests that are being read.
const UNREAD_BYTES_MAX: usize = CONNECTION_WINDOW_BYTES as usize / 4 * 3;
/// A connection may queue this many stream windows of requests, which is enough for two blocked streams.
const MODEST_WINDOWS: usize = 6;
/// A connection has stalled if it moves less than `STALL_BYTES` in this time.
const STALL_TIME: Duration = Duration::from_secs(30);
const STALL_BYTES: usize = 64 << 10;

/// Only the first in each line of a connection watches the memory, so that freed bytes wake few tasks.
#[derive(Default)]
pub(crate) struct Lines {
    watchers: Mutex<()>,
    requests: Mutex<()>,
    results: Mutex<()>,
    replies: Mutex<()>,
    reads: Mutex<()>,
    parts: Mutex<()>,
}

impl Account {
    /// Charges for a new call. A call cannot wait for room, because it takes its memory while it waits.
    pub fn admit(&self, bytes: usize) -> Result<Charge, Exhausted> {
        // Small responses of writes wait for nothing, so only this stops a client that never reads them.
        self.require(|it| {
            it.has_room(&[Kind::Responses], Need::Vital) || !it.is_flooded(&[Kind::Responses])
        })?;
        self.admit_as(Kind::Calls, bytes)
    }

    /// Like [`Self::admit`], for a call that may last for any time.
    pub fn admit_stream(&self, bytes: usize) -> Result<Charge, Exhausted> {
        self.admit_as(Kind::Streams, bytes)
    }

    /// Like [`Self::admit`], for a call that must pass when the connection's other calls are refused.
    pub fn admit_urgent(&self, bytes: usize) -> Result<Charge, Exhausted> {
        self.admit_as(Kind::Urgent, bytes)
    }

    /// Charges for a request while it waits for more memory.
    pub fn admit_waiting(&self, bytes: usize) -> Result<Charge, Exhausted> {
        self.admit_as(Kind::Unread, bytes)
    }

    /// An empty charge for requests that the service of a stream has not taken yet.
    pub fn queued(&self) -> Charge {
        self.charge(Kind::Queued, 0)
    }

    /// Makes the connection count as [stalled](Self::stalled) if its queued requests exceed its share.
    pub fn check_queued(&self) {
        const KINDS: &[Kind] = &[Kind::Queued];
        let modest_bytes = MODEST_WINDOWS * self.stream_window_bytes() as usize;
        let is_modest = |it: &Share| it.held(KINDS) <= modest_bytes && !it.is_flooded(KINDS);
        if let Some(open) = self.lacks(|it| it.has_room(KINDS, Need::Call) || is_modest(it)) {
            open.report(Reason::Memory);
            open.connection.overflowed.notify_one();
        }
    }

    /// Charges for a result that cannot be produced again. It may exceed the budget, unless results already fill it.
    pub fn admit_final_result(&self, bytes: usize) -> Result<Charge, Exhausted> {
        self.require(|it| !it.is_flooded(&[Kind::Results]))?;
        Ok(self.charge(Kind::Results, bytes))
    }

    fn admit_as(&self, kind: Kind, bytes: usize) -> Result<Charge, Exhausted> {
        self.require(|it| it.has_room(&[kind], Need::Vital))?;
        Ok(self.charge(kind, bytes))
    }

    fn require(&self, has_room: impl Fn(&Share) -> bool) -> Result<(), Exhausted> {
        if self.lacks(has_room).is_none() {
            return Ok(());
        }
        self.report(Reason::Memory);
        Err(Exhausted)
    }

    fn lacks(&self, has_room: impl Fn(&Share) -> bool) -> Option<&Open> {
        self.0.as_ref().filter(|it| !has_room(&it.connection.share))
    }

    fn charge(&self, kind: Kind, bytes: usize) -> Charge {
        self.connection().map(|it| it.share.charge(kind, bytes)).unwrap_or_default()
    }

    /// Charges for a call that is already admitted.
    pub fn call(&self, bytes: usize) -> Charge {
        self.charge(Kind::Calls, bytes)
    }

    /// An empty charge for requests of a stream that wait for memory.
    pub fn unread(&self) -> Charge {
        self.charge(Kind::Unread, 0)
    }

    /// An empty charge for the watchers of a stream.
    pub fn watchers(&self) -> Charge {
        self.charge(Kind::Streams, 0)
    }

    /// Charges for events that are not yet part of a response.
    pub fn events(&self, bytes: usize) -> Charge {
        self.charge(Kind::Events, bytes)
    }

    /// Charges for bytes that are freed as the client receives them.
    pub fn response(&self, bytes: usize) -> Charge {
        self.charge(Kind::Responses, bytes)
    }

    /// An empty charge for the rows of a read.
    pub fn result(&self) -> Charge {
        self.charge(Kind::Results, 0)
    }

    /// Charges for a part of a response until the connection has written it.
    pub fn until_sent(&self, data: Bytes) -> Bytes {
        struct Charged {
            data: Bytes,
            _charge: Charge,
        }
        impl AsRef<[u8]> for Charged {
            fn as_ref(&self) -> &[u8] {
                &self.data
            }
        }
        Bytes::from_owner(Charged { _charge: self.response(data.len()), data })
    }

    async fn charge_when(
        &self,
        (kind, bytes): (Kind, usize),
        line: fn(&Lines) -> &Mutex<()>,
        has_room: fn(&Share) -> bool,
    ) -> Charge {
        let Some(open) = self.lacks(has_room) else { return self.charge(kind, bytes) };
        Box::pin(async {
            let _first = line(&open.connection.lines).lock().await;
            open.room(has_room).await;
            self.charge(kind, bytes)
        })
        .await
    }

    /// Waits until [`Self::admit_stream`] would succeed.
    pub async fn room_for_watcher(self) {
        let has_room = |it: &Share| it.has_room(&[Kind::Streams], Need::Vital);
        self.charge_when((Kind::Streams, 0), |it| &it.watchers, has_room).await;
    }

    /// Waits for room, and charges for a request that is about to be read. Flow control holds back its client
    /// meanwhile. Fails if even the flow-control window has no room. The caller [settles](Charge::settle) the charge.
    pub async fn receive(&self, bytes: usize) -> Result<Charge, Exhausted> {
        if bytes <= SMALL_REQUEST_BYTES {
            return Ok(self.call(bytes));
        }
        const KINDS: &[Kind] = &[Kind::Arriving, Kind::Requests];
        let has_room = |it: &Share| it.has_room_for_step(KINDS, Need::Spare);
        let mut _unread = None;
        if let Some(open) = self.lacks(has_room) {
            if open.connection.share.held(&[Kind::Unread]) >= UNREAD_BYTES_MAX {
                self.require(|it| it.is_below(KINDS, Need::Vital))?;
                return Ok(self.charge(Kind::Arriving, bytes));
            }
            _unread = Some(self.admit_waiting(bytes.min(self.stream_window_bytes() as usize))?);
        }
        Ok(self.charge_when((Kind::Arriving, bytes), |it| &it.requests, has_room).await)
    }

    /// Waits for room, and charges for a response that is about to be read. [Settle](Charge::settle) the charge if it
    /// stays with the response.
    pub async fn reserve(&self, bytes: usize) -> Charge {
        let has_room = |it: &Share| it.has_room(REPLIES, Need::Call);
        self.charge_when((Kind::Reserved, bytes), |it| &it.replies, has_room).await
    }

    /// Like [`Self::reserve`], but leaves room for calls, and has no guaranteed bytes.
    pub async fn reserve_part(&self, bytes: usize) -> Charge {
        let has_room = |it: &Share| it.has_room_for_step(REPLIES, Need::Stream);
        self.charge_when((Kind::Reserved, bytes), |it| &it.parts, has_room).await
    }

    /// Whether a response may be kept that was read after [`Self::reserve`]. The guarantee does not cover a large one.
    pub fn may_keep(&self, bytes: usize) -> bool {
        bytes <= GUARANTEED_BYTES || self.lacks(|it| !it.is_flooded(REPLIES)).is_none()
    }

    /// Empties a `result` that has failed to grow, and waits until it can grow further. The caller has dropped its
    /// rows, and then starts over. Fails if the result would not even fit alone.
    pub async fn wait_for_room(&self, result: &mut Charge) -> Result<(), Exhausted> {
        let open = self.0.as_ref().ok_or(Exhausted)?;
        let Connection { budget, share, lines, .. } = &*open.connection;
        // The dropped rows stay resident for a while, but the next attempt can use their memory.
        let (wanted, capacity) = (result.wanted, share.pool.capacity.bytes());
        result.resize(0, 0);
        let pool = &share.pool;
        if wanted > vital_part(capacity, 0) && pool.capacity.is_measured() {
            (budget.sleep)(RELEASE_TIME).await;
            pool.refresh();
        }
        let capacity = capacity.max(pool.capacity.bytes());
        (wanted <= vital_part(capacity, 0)).then_some(()).ok_or(Exhausted)?;
        // Requests may be waiting for their results, so the only result must not wait for their memory.
        let is_alone = || pool.held(&[Kind::Results]) <= capacity / 16;
        let room = || result.bytes_max(capacity + if is_alone() { pool.held(INPUT) } else { 0 });
        let _first = lines.results.lock().await;
        open.room(|_| wanted <= room()).await;
        // Without a growing reservation, the waiting reads would fail together again.
        let reserved = room().clamp(wanted, wanted.saturating_mul(4));
        result.resize(0, reserved);
        Ok(())
    }

    /// Whether a result of this size fits into an otherwise empty budget.
    pub fn could_hold(&self, bytes: usize) -> bool {
        self.lacks(|it| bytes <= vital_part(it.pool.capacity.bytes(), 0)).is_none()
    }

    /// Like [`Self::read_turn`], but also waits for room. The caller charges for its response before the turn ends.
    pub async fn stream_turn(&self, bytes: usize) -> Turn {
        self.turn_with_room(1, bytes).await
    }

    /// Like [`Self::stream_turn`], for a read of any size. No other read begins before this turn ends.
    pub async fn sole_stream_turn(&self, bytes: usize) -> Turn {
        self.turn_with_room(READ_STEPS, bytes).await
    }

    async fn turn_with_room(&self, steps: usize, bytes: usize) -> Turn {
        let Some(open) = &self.0 else { return Turn::default() };
        let has_room = |it: &Share| it.has_room_for_step(OUTPUT, Need::Spare);
        let _first = open.connection.lines.reads.lock().await;
        loop {
            open.room(has_room).await;
            let turn = open.read_turn(steps, bytes).await;
            if has_room(&open.connection.share) {
                return turn;
            }
        }
    }

    /// Resolves when the connection should be closed: others wait for memory, and its client holds a large part
    /// without receiving its responses or completing its requests. Or too many requests wait on its streams.
    pub async fn stalled(&self) {
        let Some(connection) = self.connection() else { return pending().await };
        select(pin!(connection.overflowed.notified()), pin!(connection.stalled())).await;
    }
}

impl Connection {
    async fn stalled(&self) {
        let Self { budget, share, sent_bytes, received_bytes, .. } = self;
        let holds_much = |kinds: &[Kind]| {
            let is_large = share.held(kinds) > share.pool.capacity.bytes() / 16;
            is_large || share.held(kinds) > DRAINED_BYTES && !share.is_below(kinds, Need::Spare)
        };
        let has_output = || {
            share.held(&[Kind::Responses]) > 0
                && (holds_much(OUTPUT) || holds_much(&[Kind::Results]))
        };
        let has_input = || holds_much(&[Kind::Arriving]);
        loop {
            budget.pressure.notified().await;
            let (had_output, had_input) = (has_output(), has_input());
            if had_output || had_input {
                sent_bytes.store(0, Relaxed);
                received_bytes.store(0, Relaxed);
                (budget.sleep)(STALL_TIME).await;
                if had_output && has_output() && sent_bytes.load(Relaxed) < STALL_BYTES
                    || had_input && has_input() && received_bytes.load(Relaxed) < STALL_BYTES
                {
                    return;
                }
            }
        }
    }
}

impl Open {
    async fn room(&self, has_room: impl Fn(&Share) -> bool) {
        let Connection { budget, share, .. } = &*self.connection;
        while !has_room(share) {
            let mut recheck = (budget.sleep)(RECHECK);
            loop {
                let freed = pin!(share.freed.notified());
                if has_room(share) {
                    return;
                }
                if let Either::Left(_) = select(&mut recheck, freed).await {
                    break;
                }
            }
            self.report(Reason::Memory);
        }
    }
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;

    use crate::Budget;

    const MIB: usize = 1 << 20;

    #[tokio::test]
    async fn only_responses_that_wait_for_the_client_refuse_its_calls() {
        let account = Budget::new::<TokioRuntime>(2 * MIB).account("client");
        let mut snapshot = account.result();
        snapshot.set(MIB);
        let mut reserved = account.reserve(MIB).await;
        assert!(account.admit(1).is_ok());
        reserved.settle();
        assert!(account.admit(1).is_err());
    }
}
