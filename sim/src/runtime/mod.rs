//! Tasks, timers, clocks and entropy of simulated machines, on madsim's executor.
//!
//! Members use [`SimRuntime`] as their runtime type. Channels and mutexes are tokio's, which are deterministic. The
//! watch channel is our own, because tokio wakes the receivers of a watch channel in random order.
//!
//! Fault model: tasks run in random order and may be delayed at every await. Each machine has its own clock. Blocking
//! work takes effect at the start, in the middle or at the end of the time that it needs.

mod blocking;
mod panics;
mod run;
mod sleep;

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft_rt::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};

use crate::clock::SimInstant;
use crate::context::{self, Node};
use crate::random::{self, Streams};
use crate::watch::SimWatch;

pub use self::panics::Panic;
pub use self::run::run;
pub(crate) use self::sleep::wake_at;
pub use self::sleep::{Elapsed, Sleep, Timeout};

pub(crate) use self::blocking::{in_blocking_time, is_in_blocking_work};
pub(crate) use self::panics::{Caught, message};

/// The runtime of the machine on which the calling task runs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SimRuntime;

impl AsyncRuntime for SimRuntime {
    type JoinError = madsim::task::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = madsim::task::JoinHandle<T>;
    type Sleep = Sleep;
    type Instant = SimInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;
    type ThreadLocalRng = Entropy;
    type Mpsc = TokioMpsc;
    type Watch = SimWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        let node = context::node();
        node.count_spawn();
        let task = madsim::task::spawn(Caught::new(future, node.account.clone()));
        context::adopt(task.abort_handle());
        task
    }

    fn sleep(duration: Duration) -> Sleep {
        Sleep::of(duration)
    }

    fn sleep_until(deadline: SimInstant) -> Sleep {
        Sleep::until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Timeout<F> {
        Timeout::new(future, Sleep::of(duration))
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: SimInstant,
        future: F,
    ) -> Timeout<F> {
        Timeout::new(future, Sleep::until(deadline))
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> Entropy {
        Entropy { node: context::node() }
    }

    fn new(_threads: usize) -> Self {
        Self
    }

    /// Runs a future in a simulation with seed 0, for test suites that start their own runtime. All other code uses
    /// [`run`].
    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        run::block_on(Streams::new(0), future)
    }

    async fn spawn_blocking<F, T>(work: F) -> Result<T, io::Error>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        Ok(blocking::blocking(work).await)
    }
}

impl detcd_node::runtime::Runtime for SimRuntime {
    fn memory_limit() -> Option<u64> {
        context::memory().map(|(limit, _)| limit)
    }

    fn free_memory() -> Option<u64> {
        context::memory().map(|(limit, used)| limit.saturating_sub(used))
    }

    fn wall_clock() -> Duration {
        context::node().clock.wall()
    }

    fn random_u64() -> u64 {
        context::node().entropy()
    }

    async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
        blocking::blocking(work).await
    }

    /// Sleeps so that messages can arrive and timers can fire. `Sleep::of` rounds the drawn duration up to 1 ms.
    async fn yield_now() {
        Sleep::of(Duration::from_micros(context::node().draw_blocking().below(200))).await;
    }
}

/// The seeded random generator of the calling task's machine.
#[derive(Debug)]
pub struct Entropy {
    node: Arc<Node>,
}

impl rand::TryRng for Entropy {
    type Error = Infallible;

    fn try_next_u32(&mut self) -> Result<u32, Infallible> {
        Ok((self.node.entropy() >> 32) as u32)
    }

    fn try_next_u64(&mut self) -> Result<u64, Infallible> {
        Ok(self.node.entropy())
    }

    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), Infallible> {
        random::fill_bytes(bytes, || self.node.entropy());
        Ok(())
    }
}
