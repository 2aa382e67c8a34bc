//! The account of one client, and its turns.

use std::fmt;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::time::Duration;

use futures_util::future::{Either, FutureExt as _, select};
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

use crate::memory::Lines;
use crate::pool::{Kind, Need, Share};
use crate::turns::{Party, Ticket, Turn};
use crate::{Reason, Shared, WRITE_BYTES, lock};

/// A write costs about as much time as this many bytes of its value.
const WRITE_OVERHEAD_BYTES: usize = 3 << 10;
/// The number of ranges that one connection collects at the same time.
const RANGES_MAX: usize = 16;
/// A shorter wait is not reported.
const NOTABLE_WAIT: Duration = Duration::from_millis(50);
/// HTTP/2 lets a client send the smaller window before it knows the server's settings.
const STREAM_WINDOW_BYTES_MIN: usize = 64 << 10;
const STREAM_WINDOW_BYTES_MAX: usize = 1 << 20;
/// The number of stream windows that fit into a budget.
const WINDOWS: usize = 1024;

/// Clones share the account. The default has no limits; it serves the member's own work.
#[derive(Clone, Default)]
pub struct Account(pub(crate) Option<Open>);

#[derive(Clone)]
pub(crate) struct Open {
    pub(crate) connection: Arc<Connection>,
    user: Option<Arc<Party>>,
}

pub(crate) struct Connection {
    pub(crate) budget: Arc<Shared>,
    party: Arc<Party>,
    pub(crate) share: Arc<Share>,
    pub(crate) lines: Lines,
    /// The size of the writes that wait for their turns.
    backlog_bytes: AtomicUsize,
    ranges: Semaphore,
    stream_window_bytes: usize,
    pub(crate) sent_bytes: AtomicUsize,
    pub(crate) received_bytes: AtomicUsize,
    /// Notified when too many requests wait on its streams.
    pub(crate) overflowed: Notify,
}

/// Counts a write in its connection's backlog.
struct WaitingWrite<'a>(&'a Connection, usize);

impl Drop for WaitingWrite<'_> {
    fn drop(&mut self) {
        let backlog = self.0.backlog_bytes.fetch_sub(self.1, SeqCst);
        assert!(backlog >= self.1, "a waiting write is part of the backlog");
        self.0.share.freed.notify_waiters();
    }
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
            share: Share::of(&budget.pool),
            lines: Lines::default(),
            backlog_bytes: AtomicUsize::new(0),
            ranges: Semaphore::new(RANGES_MAX),
            stream_window_bytes: (budget.pool.capacity.bytes() / WINDOWS)
                .clamp(STREAM_WINDOW_BYTES_MIN, STREAM_WINDOW_BYTES_MAX),
            sent_bytes: AtomicUsize::new(0),
            received_bytes: AtomicUsize::new(0),
            overflowed: Notify::new(),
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

    pub(crate) fn connection(&self) -> Option<&Connection> {
        self.0.as_ref().map(|open| &*open.connection)
    }

    /// The flow-control window for each stream of the connection. A request that waits for memory takes this much.
    pub fn stream_window_bytes(&self) -> u32 {
        self.connection().map_or(STREAM_WINDOW_BYTES_MAX, |it| it.stream_window_bytes) as u32
    }

    /// Waits until the connection may collect another range.
    pub async fn begin_range(&self) -> Option<SemaphorePermit<'_>> {
        self.connection()?.ranges.acquire().await.ok()
    }

    /// Waits for the turn to read about `bytes`.
    pub async fn read_turn(&self, bytes: usize) -> Turn {
        let Some(open) = &self.0 else { return Turn::default() };
        open.read_turn(1, bytes).await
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
        open.connection.backlog_bytes.fetch_add(size, SeqCst);
        let _waiting = WaitingWrite(&open.connection, size);
        if self.has_backlog() {
            open.report(Reason::Writes);
        }
        match select(waiting, (budget.sleep)(patience)).await {
            Either::Left((turn, _)) => Some(turn),
            Either::Right(_) => None,
        }
    }

    /// Whether so many writes or calls wait that reading more requests would only cost memory.
    pub fn has_backlog(&self) -> bool {
        self.connection().is_some_and(|it| {
            it.backlog_bytes.load(SeqCst) >= WRITE_BYTES
                || !it.share.has_room(&[Kind::Calls], Need::Stream)
        })
    }

    /// Waits until the backlog has ended. Returns false if `patience` ends first.
    pub async fn backlog_ends(self, patience: Duration) -> bool {
        let Some(connection) = self.connection() else { return true };
        let mut timeout = (connection.budget.sleep)(patience);
        loop {
            let freed = pin!(connection.share.freed.notified());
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

    pub fn note_received(&self, bytes: usize) {
        if let Some(connection) = self.connection() {
            connection.received_bytes.fetch_add(bytes, Relaxed);
        }
    }
}

impl Open {
    fn party(&self) -> &Arc<Party> {
        self.user.as_ref().unwrap_or(&self.connection.party)
    }

    pub(crate) fn report(&self, reason: Reason) {
        let budget = &self.connection.budget;
        lock(&budget.slowed).note(&self.party().name, reason, (budget.now)());
        if reason == Reason::Memory {
            budget.pool.refresh();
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

    pub(crate) async fn read_turn(&self, steps: usize, bytes: usize) -> Turn {
        match self.connection.budget.reads.enter(&self.party().read_clock, steps, bytes) {
            Ok(turn) => turn,
            Err(ticket) => self.wait(ticket, Reason::Reads).await,
        }
    }
}
