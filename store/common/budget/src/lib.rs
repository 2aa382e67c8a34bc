//! Shares the memory and the time of a member among its clients.
//!
//! Each connection has an [`Account`], which is charged for the memory that its work holds. Without room, the work
//! waits, or is done in parts. Only a new call is refused, because waiting would not save its memory.
//!
//! Writes and steps of long reads also take a [`Turn`]. Turns are shared by user, or else by connection.

mod account;
mod capacity;
mod floods;
mod memory;
mod own_task;
mod pool;
mod slowed;
mod turns;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use detcd_runtime::Runtime;
use futures_util::future::BoxFuture;
use openraft_rt::Instant;
use tokio::sync::Notify;

use self::capacity::{Capacity, Measure};
use self::floods::Floods;
use self::pool::{INPUT, Kind, OUTPUT, Pool};
use self::slowed::SlowedClients;
use self::turns::{Party, Turns};

pub use self::account::Account;
pub use self::own_task::in_own_task;
pub use self::pool::{Charge, Exhausted};
pub use self::slowed::{Reason, Slowed};
pub use self::turns::Turn;

/// The flow-control window of a connection.
///
/// It is much larger than a stream's window for two reasons. First, unread streams must not block the other streams.
/// Second, h2 closes a connection that buffers more than `window / 256` frames. With this size, even a stream's window
/// full of the smallest messages needs less than half that many frames.
pub const CONNECTION_WINDOW_BYTES: u32 = 128 << 20;
/// The size of the writes in flight. A new client waits for at most this much work of others.
const WRITE_BYTES: usize = 4 << 20;
/// The number of steps of long reads that run at the same time.
const READ_STEPS: usize = 4;
/// Idle users are forgotten when the table has this size.
const USERS_KEPT: usize = 1024;
/// This many connections are accepted even without free memory.
const CONNECTIONS_MIN: usize = 256;

/// The runtime's clock. Hiding its type keeps the type parameter out of every guard.
type Clock = Arc<dyn Fn() -> Duration + Send + Sync>;

/// The resources of one member. Clones share them.
#[derive(Clone)]
pub struct Budget(Arc<Shared>);

struct Shared {
    pool: Arc<Pool>,
    writes: Arc<Turns>,
    floods: Arc<Floods>,
    reads: Arc<Turns>,
    users: Mutex<BTreeMap<String, Arc<Party>>>,
    slowed: Mutex<SlowedClients>,
    /// Notified about once a second while a client lacks memory.
    pressure: Notify,
    pressure_at: Mutex<Duration>,
    now: Clock,
    sleep: fn(Duration) -> BoxFuture<'static, ()>,
}

/// The bytes that one kind of work holds. Its limit is what the other kinds leave of the budget.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    pub pool: &'static str,
    pub used: usize,
    pub limit: usize,
}

impl Budget {
    pub fn new<R: Runtime>(bytes: usize) -> Self {
        Self::measured_by::<R>(bytes, || None)
    }

    /// A budget that follows the free memory. It has `bytes` if the runtime cannot measure that.
    pub fn of_free_memory<R: Runtime>(bytes: usize) -> Self {
        Self::measured_by::<R>(bytes, || R::memory_limit().zip(R::free_memory()))
    }

    fn measured_by<R: Runtime>(bytes: usize, measure: Measure) -> Self {
        let begin = R::Instant::now();
        let now: Clock = Arc::new(move || begin.elapsed());
        Self(Arc::new(Shared {
            pool: Pool::new(Capacity::new(bytes, measure, Arc::clone(&now))),
            writes: Turns::new(WRITE_BYTES),
            floods: Floods::new(),
            reads: Turns::new(READ_STEPS),
            users: Mutex::default(),
            slowed: Mutex::default(),
            pressure: Notify::new(),
            pressure_at: Mutex::default(),
            now,
            sleep: |time| Box::pin(R::sleep(time)),
        }))
    }

    /// Sets how much of the free memory the budget must leave unused. A fixed budget ignores this.
    pub fn set_aside(&self, bytes: usize) {
        self.0.pool.capacity.set_aside.store(bytes, Relaxed);
    }

    /// Opens the account of a connection from `address`.
    pub fn account(&self, address: &str) -> Account {
        Account::new(Arc::clone(&self.0), address)
    }

    /// Whether the process has the memory for another connection.
    pub fn admits_connection(&self) -> bool {
        let pool = &self.0.pool;
        pool.refresh();
        // Each connection has one reference to the pool.
        !pool.capacity.is_nearly_out_of_memory() || Arc::strong_count(pool) <= CONNECTIONS_MIN
    }

    pub fn usage(&self) -> [Usage; 3] {
        let calls = &[&[Kind::Urgent, Kind::Streams, Kind::Queued], INPUT].concat()[..];
        self.0.pool.refresh();
        [("calls", calls), ("responses", OUTPUT), ("results", &[Kind::Results])].map(
            |(pool, kinds)| {
                let used = self.0.pool.held(kinds);
                Usage { pool, used, limit: used + self.0.pool.free() }
            },
        )
    }

    /// The name and the amount of each resource that clients use. All amounts are 0 without clients.
    pub fn held(&self) -> [(&'static str, usize); 5] {
        let Shared { pool, writes, floods, reads, .. } = &*self.0;
        [
            ("connections", Arc::strong_count(pool) - 1),
            ("bytes of the memory budget", pool.used()),
            ("bytes of writes", writes.running()),
            ("writes of floods", floods.writes()),
            ("steps of reads", reads.running()),
        ]
    }

    /// The clients that were recently delayed or refused.
    pub fn slowed(&self) -> Vec<Slowed> {
        lock(&self.0.slowed).list((self.0.now)())
    }
}

impl fmt::Debug for Budget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.usage().fmt(f)
    }
}

impl Shared {
    fn user(&self, name: &str) -> Arc<Party> {
        let mut users = lock(&self.users);
        if let Some(party) = users.get(name) {
            return Arc::clone(party);
        }
        if users.len() >= USERS_KEPT {
            users.retain(|_, party| Arc::strong_count(party) > 1);
        }
        Arc::clone(users.entry(name.to_owned()).or_insert(Party::new(&format!("user {name}"))))
    }

    fn report_pressure(&self) {
        let (now, mut last) = ((self.now)(), lock(&self.pressure_at));
        if now >= *last + Duration::from_secs(1) {
            *last = now;
            self.pressure.notify_waiters();
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
