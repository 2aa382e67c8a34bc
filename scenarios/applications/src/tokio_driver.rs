//! Runs a real tokio runtime as one task of a simulated machine.
//!
//! madsim replaces the C library's `clock_gettime`, so tokio's timers already read simulated time. But the runtime must
//! never block the simulator's thread. So the driver enters the runtime, lets all ready tasks run, and leaves when
//! tokio is about to park. tokio does not reveal its next deadline, so the driver enters again after each `TICK`, or
//! earlier if the network wakes a task.

#![allow(unexpected_cfgs, reason = "`tokio_unstable` is set by the projects that use this library")]

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft_rt::AsyncRuntime;
use scenarios::panics;
use sim::SimRuntime;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Notify;

use crate::simulation::Outcome;

/// The interval at which the driver polls tokio's timers. A shorter interval makes timers more exact, but runs slower.
const TICK: Duration = Duration::from_millis(5);

/// Advice for programs that use a feature that is not simulated. Each pair is a substring of the resulting panic
/// message, and the advice to print.
const ADVICE: [(&str, &str); 3] = [
    ("src/signal/unix.rs", "machines have no signals: handle them outside the tested function"),
    (
        "IO is disabled",
        "sockets are simulated: use `Machine::channel`, `connect` or `listen`; with `etcd-client`, \
         use `Client::from_channel` as the starter project does",
    ),
    (
        "std/src/sys/thread",
        "machines have no threads, which `spawn_blocking`, `tokio::fs` and name lookups need: use \
         `tokio::spawn` for work, `Machine::update` for stored data and `Machine::connect` for names; \
         with `etcd-client`, use `Client::from_channel` as the starter project does",
    ),
];

pub(crate) struct Driver {
    runtime: Runtime,
    idle: Arc<Notify>,
    pub(crate) wakeup: Wakeup,
}

impl Driver {
    pub(crate) fn new() -> Self {
        let idle = Arc::new(Notify::new());
        let parking = Arc::clone(&idle);
        let mut builder = Builder::new_current_thread();
        builder.enable_time().on_thread_park(move || parking.notify_waiters());
        // Seeds tokio's random generator, so that `select!` polls its branches in the same order when a run is
        // repeated.
        #[cfg(tokio_unstable)]
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(
            &<SimRuntime as detcd_node::runtime::Runtime>::random_u64().to_le_bytes(),
        ));
        let runtime = builder.build().expect("a runtime without I/O needs no system resources");
        Self { runtime, idle, wakeup: Wakeup::default() }
    }

    /// Runs all tasks until `main` returns or any task panics. `Err` describes the panic, or the error that `main`
    /// returned.
    pub(crate) async fn run(&self, main: BoxFuture<'static, Outcome>) -> Result<(), String> {
        let mut main = self.runtime.spawn(main);
        loop {
            self.run_ready_tasks()?;
            match (&mut main).now_or_never() {
                Some(Ok(outcome)) => return outcome.map_err(|error| format!("failed: {error}")),
                Some(Err(error)) => return Err(format!("failed: {error}")),
                None => _ = SimRuntime::timeout(TICK, self.wakeup.0.notified()).await,
            }
        }
    }

    fn run_ready_tasks(&self) -> Result<(), String> {
        // Detects a new panic by comparing the panic hook's last record before and after the tasks run. Their panics do
        // not propagate here, because tokio catches them.
        let earlier = panics::last();
        self.runtime.block_on(async {
            // Yielding makes tokio fire the timers that are due.
            tokio::task::yield_now().await;
            self.idle.notified().await;
        });
        let Some(panic) = panics::last().filter(|last| Some(last) != earlier.as_ref()) else {
            return Ok(());
        };
        Err(match ADVICE.iter().find(|(symptom, _)| panic.contains(symptom)) {
            Some((_, advice)) => format!("panicked, because {advice}. The panic was: {panic}"),
            None => format!("panicked: {panic}"),
        })
    }
}

/// A signal that makes the `Driver` run tokio's tasks now, instead of after its next `TICK`.
#[derive(Clone, Default)]
pub(crate) struct Wakeup(Arc<Notify>);

impl Wakeup {
    /// Returns a waker that wakes the tokio task, and also the `Driver` that has to run the task.
    pub(crate) fn waker(&self, task: &Context<'_>) -> Waker {
        Waker::from(Arc::new(TaskAndDriver(task.waker().clone(), self.clone())))
    }

    /// Lets a tokio task wait for a future of the simulator.
    pub(crate) async fn wait<F: Future>(&self, future: F) -> F::Output {
        let mut future = pin!(future);
        poll_fn(|task| future.as_mut().poll(&mut Context::from_waker(&self.waker(task)))).await
    }
}

struct TaskAndDriver(Waker, Wakeup);

impl Wake for TaskAndDriver {
    fn wake(self: Arc<Self>) {
        let Self(task, Wakeup(driver)) = &*self;
        task.wake_by_ref();
        driver.notify_one();
    }
}
