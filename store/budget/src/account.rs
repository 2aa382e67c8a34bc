//! The memory and the turns of one client.

use std::fmt;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{Either, FutureExt as _, select};
use tokio::sync::{Mutex, Semaphore, SemaphorePermit};

use crate::pool::{Charge, DRAINED_BYTES, Exhausted, Pool, Share};
use crate::turns::{Party, Ticket, Turn};
use crate::{Reason, Shared, WRITE_BYTES, lock};

/// A write costs about as much time as this many bytes of its value.
const WRITE_OVERHEAD_BYTES: usize = 3 << 10;
/// The number of ranges that one connection collects at the same time.
const RANGES_MAX: usize = 16;
/// How often a waiting producer looks for memory that other connections have freed.
const RECHECK: Duration = Duration::from_millis(100);
/// A shorter wait is not reported.
const NOTABLE_WAIT: Duration = Duration::from_millis(50);
/// A connection has stalled if its client receives less than `STALL_BYTES` in this time.
const STALL_TIME: Duration = Duration::from_secs(30);
const STALL_BYTES: usize = 64 << 10;

/// Clones share the account. The default has no limits; it serves the member's own work.
#[derive(Clone, Default)]
pub struct Account(Option<Open>);

#[derive(Clone)]
struct Open {
    connection: Arc<Connection>,
    user: Option<Arc<Party>>,
}

struct Connection {
    budget: Arc<Shared>,
    party: Arc<Party>,
    calls: Arc<Share>,
    responses: Arc<Share>,
    results: Arc<Share>,
    /// The size of the writes that wait for their turns.
    backlog: Arc<Share>,
    ranges: Semaphore,
    /// Only the first producer in each line watches the memory, so that freed bytes wake few tasks.
    replies: Mutex<()>,
    streams: Mutex<()>,
    sent_bytes: AtomicUsize,
}

impl fmt::Debug for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Account").field(&self.name()).finish()
    }
}

impl Account {
    pub(crate) fn new(budget: Arc<Shared>, address: &str) -> Self {
        let connection = Connection {
            party: Party::new(address),
            calls: Share::of(&budget.calls),
            responses: Share::of(&budget.responses),
            results: Share::of(&budget.results),
            backlog: Share::of(&Pool::new(2 * WRITE_BYTES)),
            ranges: Semaphore::new(RANGES_MAX),
            replies: Mutex::default(),
            streams: Mutex::default(),
            sent_bytes: AtomicUsize::new(0),
            budget,
        };
        Self(Some(Open { connection: Arc::new(connection), user: None }))
    }

    /// Makes this handle take the turns of a user. Memory still counts by connection, so that a frozen program does
    /// not block the user's other programs.
    pub fn set_user(&mut self, name: &str) {
        if let Some(open) = &mut self.0 {
            open.user = Some(open.connection.budget.user(name));
        }
    }

    /// The user or the address; empty for the member's own work.
    pub fn name(&self) -> &str {
        self.0.as_ref().map_or("", |it| &it.party().name)
    }

    pub fn is_unlimited(&self) -> bool {
        self.0.is_none()
    }

    /// Lists this client as slowed.
    pub fn report(&self, reason: Reason) {
        if let Some(open) = &self.0 {
            open.report(reason);
        }
    }

    fn connection(&self) -> Option<&Connection> {
        self.0.as_ref().map(|open| &*open.connection)
    }

    /// Charges for a new call, request or watcher.
    pub fn admit(&self, bytes: usize) -> Result<Charge, Exhausted> {
        self.admit_if(bytes, |it| it.calls.has_room() && !it.responses.is_overdrawn())
    }

    /// Like [`Self::admit`], for a call that must pass when the connection's other calls are refused.
    pub fn admit_urgent(&self, bytes: usize) -> Result<Charge, Exhausted> {
        self.admit_if(bytes, |it| !it.calls.is_overdrawn())
    }

    fn admit_if(&self, bytes: usize, fits: fn(&Connection) -> bool) -> Result<Charge, Exhausted> {
        if self.connection().is_none_or(fits) {
            return Ok(self.call(bytes));
        }
        self.report(Reason::Memory);
        Err(Exhausted)
    }

    /// Charges for a call that is already admitted.
    pub fn call(&self, bytes: usize) -> Charge {
        self.connection().map(|it| it.calls.charge(bytes)).unwrap_or_default()
    }

    /// Charges for bytes that are freed as the client receives them.
    pub fn response(&self, bytes: usize) -> Charge {
        self.connection().map(|it| it.responses.charge(bytes)).unwrap_or_default()
    }

    /// An empty charge for the rows of a read.
    pub fn result(&self) -> Charge {
        self.connection().map(|it| it.results.charge(0)).unwrap_or_default()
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

    /// Waits for room, and charges for a response that is about to be read.
    pub async fn reserve(&self, bytes: usize) -> Charge {
        if let Some(open) = self.0.as_ref().filter(|it| !it.connection.responses.has_room()) {
            let waiting = async {
                let _first = open.connection.replies.lock().await;
                open.room(Share::has_room).await;
                self.response(bytes)
            };
            return Box::pin(waiting).await;
        }
        self.response(bytes)
    }

    /// Waits until the connection may collect another range.
    pub async fn begin_range(&self) -> Option<SemaphorePermit<'_>> {
        self.connection()?.ranges.acquire().await.ok()
    }

    /// Waits for the turn to read about `bytes`.
    pub async fn read_turn(&self, bytes: usize) -> Turn {
        let Some(open) = &self.0 else { return Turn::default() };
        match open.connection.budget.reads.enter(&open.party().read_clock, 1, bytes) {
            Ok(turn) => turn,
            Err(ticket) => open.wait(ticket, Reason::Reads).await,
        }
    }

    /// Like [`Self::read_turn`], but also waits for room. The caller charges for its response before the turn ends.
    pub async fn stream_turn(&self, bytes: usize) -> Turn {
        let Some(open) = &self.0 else { return Turn::default() };
        let _first = open.connection.streams.lock().await;
        loop {
            open.room(Share::has_room_for_stream).await;
            let turn = self.read_turn(bytes).await;
            if open.connection.responses.has_room_for_stream() {
                return turn;
            }
        }
    }

    /// Waits for the turn of a write. `None` if the turn has not come within `patience`.
    pub async fn write_turn(&self, bytes: usize, patience: Duration) -> Option<Turn> {
        let Some(open) = &self.0 else { return Some(Turn::default()) };
        let (budget, size) = (&open.connection.budget, WRITE_OVERHEAD_BYTES + bytes);
        let (party, write) = (open.party(), budget.floods.begin(open.party(), size));
        let enter = || budget.writes.enter(&party.write_clock, size, size);
        let waiting = match (!write.is_restrained).then(enter) {
            Some(Ok(turn)) => return Some(turn.of(write, None)),
            Some(Err(ticket)) => {
                open.wait(ticket, Reason::Writes).map(|it| it.of(write, None)).boxed()
            }
            None => Box::pin(async {
                let first = open
                    .wait_to_write(budget.floods.turns.enter(&party.flood_clock, size, size))
                    .await;
                open.wait_to_write(enter()).await.of(write, Some(first))
            }),
        };
        let _waiting = open.connection.backlog.charge(size);
        if self.has_backlog() {
            open.report(Reason::Writes);
        }
        match select(waiting, (budget.sleep)(patience)).await {
            Either::Left((turn, _)) => Some(turn),
            Either::Right(_) => None,
        }
    }

    /// Whether so many writes wait that reading more requests would only cost memory.
    pub fn has_backlog(&self) -> bool {
        self.connection().is_some_and(|it| !it.backlog.has_room())
    }

    /// Waits until the backlog has ended. Returns false if `patience` ends first.
    pub async fn backlog_ends(self, patience: Duration) -> bool {
        let Some(connection) = self.connection() else { return true };
        let mut timeout = (connection.budget.sleep)(patience);
        loop {
            let freed = pin!(connection.backlog.freed.notified());
            if !self.has_backlog() {
                return true;
            }
            if let Either::Right(_) = select(freed, &mut timeout).await {
                return false;
            }
        }
    }

    pub fn note_sent(&self, bytes: usize) {
        if let Some(connection) = self.connection() {
            connection.sent_bytes.fetch_add(bytes, Relaxed);
        }
    }

    /// Resolves when the connection should be closed: memory is scarce, and its client has stopped receiving.
    pub async fn stalled(&self) {
        let Some(Connection { budget, responses, results, sent_bytes, .. }) = self.connection()
        else {
            return pending().await;
        };
        let is_short = |share: &Share| share.used() > DRAINED_BYTES && !share.has_spare_room();
        let holds_too_much = || is_short(responses) || responses.used() > 0 && is_short(results);
        loop {
            budget.pressure.notified().await;
            if holds_too_much() {
                sent_bytes.store(0, Relaxed);
                (budget.sleep)(STALL_TIME).await;
                if holds_too_much() && sent_bytes.load(Relaxed) < STALL_BYTES {
                    return;
                }
            }
        }
    }
}

impl Open {
    fn party(&self) -> &Arc<Party> {
        self.user.as_ref().unwrap_or(&self.connection.party)
    }

    fn report(&self, reason: Reason) {
        let budget = &self.connection.budget;
        lock(&budget.slowed).note(&self.party().name, reason, (budget.now)());
        if reason == Reason::Memory {
            budget.report_pressure();
        }
    }

    async fn wait(&self, ticket: Ticket<'_>, reason: Reason) -> Turn {
        let now = &self.connection.budget.now;
        let (begin, turn) = (now(), ticket.turn().await);
        if now() >= begin + NOTABLE_WAIT {
            self.report(reason);
        }
        turn
    }

    async fn wait_to_write(&self, entered: Result<Turn, Ticket<'_>>) -> Turn {
        match entered {
            Ok(turn) => turn,
            Err(ticket) => self.wait(ticket, Reason::Writes).await,
        }
    }

    async fn room(&self, has_room: fn(&Share) -> bool) {
        let Connection { budget, responses, .. } = &*self.connection;
        while !has_room(responses) {
            let mut recheck = (budget.sleep)(RECHECK);
            loop {
                let freed = pin!(responses.freed.notified());
                if has_room(responses) {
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
