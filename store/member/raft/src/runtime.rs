//! The runtime for openraft. It extends openraft's timeouts for calls to other members, which are too short.
//!
//! openraft abandons a heartbeat after one heartbeat interval and a vote request after its shortest election timeout,
//! which is a fraction of `--election-timeout`. A voter answers only after its vote is durable. On slow disks, every
//! answer would be too late, and no leader could be elected. The calls have their own limits in
//! [`network`](super::network), which are derived from the flags.

use std::future::Future;
use std::io;
use std::time::Duration;

use detcd_runtime::Runtime;
use openraft::{AsyncRuntime, OptionalSend};
use openraft_rt::{Mpsc, Select2, TryRecvError};

/// openraft's timeouts are extended to at least this value, which is longer than all limits in
/// [`network`](super::network). openraft also waits this long for its core to stop.
const TIMEOUT_MIN: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RaftRuntime<R>(R);

impl<R: Runtime> AsyncRuntime for RaftRuntime<R> {
    type JoinError = R::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = R::JoinHandle<T>;
    type Sleep = R::Sleep;
    type Instant = R::Instant;
    type TimeoutError = R::TimeoutError;
    type Timeout<T, F: Future<Output = T> + OptionalSend> = R::Timeout<T, F>;
    type ThreadLocalRng = R::ThreadLocalRng;
    type Mpsc = R::Mpsc;
    type Watch = R::Watch;
    type Oneshot = R::Oneshot;
    type Mutex<T: OptionalSend + 'static> = R::Mutex<T>;

    fn timeout<T, F: Future<Output = T> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<T, F> {
        R::timeout(duration.max(TIMEOUT_MIN), future)
    }

    fn timeout_at<T, F: Future<Output = T> + OptionalSend>(
        deadline: R::Instant,
        future: F,
    ) -> Self::Timeout<T, F> {
        R::timeout_at(deadline, future)
    }

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        R::spawn(future)
    }

    fn sleep(duration: Duration) -> R::Sleep {
        R::sleep(duration)
    }

    fn sleep_until(deadline: R::Instant) -> R::Sleep {
        R::sleep_until(deadline)
    }

    fn is_panic(error: &R::JoinError) -> bool {
        R::is_panic(error)
    }

    fn thread_rng() -> R::ThreadLocalRng {
        R::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(<R as AsyncRuntime>::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }

    fn select2<A, B>(
        a: A,
        b: B,
    ) -> impl Future<Output = Select2<A::Output, B::Output>> + OptionalSend
    where
        A: Future + OptionalSend,
        B: Future + OptionalSend,
    {
        R::select2(a, b)
    }

    fn spawn_blocking<F, T>(work: F) -> impl Future<Output = Result<T, io::Error>> + Send
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        R::spawn_blocking(work)
    }

    fn mpsc_recv_deadline<T: OptionalSend>(
        receiver: &mut <R::Mpsc as Mpsc>::Receiver<T>,
        deadline: R::Instant,
    ) -> impl Future<Output = Result<T, TryRecvError>> + OptionalSend {
        R::mpsc_recv_deadline(receiver, deadline)
    }
}
