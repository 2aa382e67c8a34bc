//! Shares the memory and the time of a member among its clients.
//!
//! Each connection has an [`Account`]. Memory comes from three pools, because their bytes are freed in different ways:
//!
//! | pool | content | without room |
//! |---|---|---|
//! | calls | requests in flight, open streams, watchers | a new call is refused |
//! | responses | bytes that only wait for the client | the producer waits |
//! | results | rows that a read has collected | the read drops its rows, or is refused |
//!
//! Only producers of responses wait for memory, and sending a response never does. So no cycle of waits can form.
//!
//! Writes and steps of long reads also take a [`Turn`]. Turns are shared by user, or else by connection.

mod account;
mod floods;
mod own_task;
mod pool;
mod slowed;
mod turns;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use detcd_runtime::Runtime;
use futures_util::future::BoxFuture;
use openraft_rt::Instant;
use tokio::sync::Notify;

use self::floods::Floods;
use self::pool::Pool;
use self::slowed::SlowedClients;
use self::turns::{Party, Turns};

pub use self::account::Account;
pub use self::own_task::in_own_task;
pub use self::pool::{Charge, Exhausted};
pub use self::slowed::{Reason, Slowed};
pub use self::turns::Turn;

/// The size of the writes in flight. A new client waits for at most this much work of others.
const WRITE_BYTES: usize = 4 << 20;
/// The number of steps of long reads that run at the same time.
const READ_STEPS: usize = 4;
/// Idle users are forgotten when the table has this size.
const USERS_KEPT: usize = 1024;

/// The resources of one member. Clones share them.
#[derive(Clone)]
pub struct Budget(Arc<Shared>);

struct Shared {
    calls: Arc<Pool>,
    responses: Arc<Pool>,
    results: Arc<Pool>,
    writes: Arc<Turns>,
    floods: Arc<Floods>,
    reads: Arc<Turns>,
    users: Mutex<BTreeMap<String, Arc<Party>>>,
    slowed: Mutex<SlowedClients>,
    /// Notified about once a second while a client lacks memory.
    pressure: Notify,
    pressure_at: Mutex<Duration>,
    /// The runtime's clock. Hiding its type keeps the type parameter out of every guard.
    now: Box<dyn Fn() -> Duration + Send + Sync>,
    sleep: fn(Duration) -> BoxFuture<'static, ()>,
}

/// The state of one pool, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Usage {
    pub pool: &'static str,
    pub used: usize,
    pub limit: usize,
}

impl Budget {
    pub fn new<R: Runtime>(bytes: usize) -> Self {
        let begin = R::Instant::now();
        Self(Arc::new(Shared {
            calls: Pool::new(bytes / 4),
            responses: Pool::new(bytes / 4),
            results: Pool::new(bytes / 2),
            writes: Turns::new(WRITE_BYTES),
            floods: Floods::new(),
            reads: Turns::new(READ_STEPS),
            users: Mutex::default(),
            slowed: Mutex::default(),
            pressure: Notify::new(),
            pressure_at: Mutex::default(),
            now: Box::new(move || begin.elapsed()),
            sleep: |time| Box::pin(R::sleep(time)),
        }))
    }

    /// Opens the account of a connection from `address`.
    pub fn account(&self, address: &str) -> Account {
        Account::new(Arc::clone(&self.0), address)
    }

    pub fn usage(&self) -> [Usage; 3] {
        let Shared { calls, responses, results, .. } = &*self.0;
        [("calls", calls), ("responses", responses), ("results", results)]
            .map(|(name, pool)| Usage { pool: name, used: pool.used(), limit: pool.limit })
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
