//! Runs the HTTP/2 streams of a connection in the connection's own task.
//!
//! One wake-up then reads all requests that have arrived, runs them as far as they get, and sends their responses. With
//! a task for each stream, threads would pass every call back and forth, and compete for h2's lock.

use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{AcqRel, Acquire};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, Wake, Waker};

use detcd_runtime::Runtime;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::task::AtomicWaker;
use futures_util::{FutureExt, StreamExt};
use tokio::task::unconstrained;

/// A connection that still has work after this many rounds lets other tasks run.
const ROUNDS_MAX: usize = 3;

type Opened = Mutex<Vec<BoxFuture<'static, ()>>>;

/// Holds each new stream until [`Streams::drive`] takes it.
#[derive(Default)]
pub(super) struct Streams(Arc<Opened>);

/// hyper's executor. Each stream contains a clone, so a strong reference would form a cycle.
#[derive(Clone)]
pub(super) struct Opener(Weak<Opened>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Opener {
    fn execute(&self, stream: F) {
        let Some(opened) = self.0.upgrade() else { return };
        // tokio limits the work of one poll. All streams beyond that limit would be polled in vain, again and again.
        opened.lock().unwrap_or_else(PoisonError::into_inner).push(unconstrained(stream).boxed());
    }
}

impl Streams {
    pub(super) fn opener(&self) -> Opener {
        Opener(Arc::downgrade(&self.0))
    }

    /// Runs the connection and its streams. Drops the streams when the connection ends.
    pub(super) async fn drive<R: Runtime, T>(
        self,
        mut connection: Pin<&mut impl Future<Output = T>>,
    ) -> T {
        let signal = Arc::new(Signal::default());
        let (waker, mut running) = (Waker::from(Arc::clone(&signal)), FuturesUnordered::new());
        poll_fn(|task| {
            let context = &mut Context::from_waker(&waker);
            signal.task.take();
            for _ in 0..ROUNDS_MAX {
                signal.is_raised.swap(false, AcqRel);
                advance::<R>(&mut running, context);
                let ending = connection.as_mut().poll(context);
                for stream in self.take_opened() {
                    running.push(AssertUnwindSafe(stream).catch_unwind());
                    waker.wake_by_ref();
                }
                if ending.is_ready() {
                    // The streams learn that their connection has broken.
                    advance::<R>(&mut running, context);
                    return ending;
                }
                if !signal.is_raised.load(Acquire) {
                    break;
                }
            }
            signal.task.register(task.waker());
            if signal.is_raised.load(Acquire) {
                signal.task.wake();
            }
            Poll::Pending
        })
        .await
    }

    fn take_opened(&self) -> Vec<BoxFuture<'static, ()>> {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

fn advance<R: Runtime>(
    streams: &mut FuturesUnordered<impl Future<Output = std::thread::Result<()>>>,
    context: &mut Context<'_>,
) {
    while let Poll::Ready(Some(ended)) = streams.poll_next_unpin(context) {
        if let Err(panic) = ended {
            // The runtime sees the panic, but the connection's other streams go on.
            drop(R::spawn::<BoxFuture<'static, ()>>(Box::pin(async { resume_unwind(panic) })));
        }
    }
}

/// Wakes the task only between its polls. tokio would otherwise queue the task again, and wake a second thread.
#[derive(Default)]
struct Signal {
    is_raised: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_raised.swap(true, AcqRel) {
            self.task.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::pin::pin;
    use std::time::Duration;

    use detcd_runtime::tokio::TokioRuntime;
    use hyper::rt::Executor;
    use openraft_rt::AsyncRuntime;
    use tokio::sync::{mpsc, oneshot};

    use super::*;

    async fn serve<T>(connection: impl AsyncFnOnce(Opener) -> T) -> T {
        let streams = Streams::default();
        let connection = pin!(connection(streams.opener()));
        streams.drive::<TokioRuntime, _>(connection).await
    }

    async fn respond(opener: &Opener) -> u8 {
        let (respond, response) = oneshot::channel();
        opener.execute(async { respond.send(7).unwrap() });
        response.await.unwrap()
    }

    #[test]
    fn a_request_is_answered_in_the_poll_that_reads_it() {
        assert_eq!(serve(async |opener| respond(&opener).await).now_or_never(), Some(7));
    }

    #[test]
    fn a_busy_stream_lets_other_tasks_run_and_keeps_its_task_awake() {
        let serving = pin!(serve(async |opener| {
            opener.execute(poll_fn(|task| {
                task.waker().wake_by_ref();
                Poll::Pending
            }));
            pending::<()>().await;
        }));
        let task = Arc::new(Signal::default());
        assert!(serving.poll(&mut Context::from_waker(&Arc::clone(&task).into())).is_pending());
        assert!(task.is_raised.load(Acquire));
    }

    #[test]
    fn streams_end_with_their_connection() {
        let held = Arc::new(());
        let serving = serve(async |opener| {
            let held = (Arc::clone(&held), opener.clone());
            opener.execute(pending().map(move |()| drop(held)));
        });
        assert_eq!(serving.now_or_never(), Some(()));
        assert_eq!(Arc::strong_count(&held), 1);
    }

    #[tokio::test]
    async fn a_panic_ends_only_its_stream() {
        let serving = serve(async |opener| {
            opener.execute(async { panic!("a bug") });
            respond(&opener).await
        });
        assert_eq!(serving.await, 7);
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn no_wake_from_another_thread_is_lost() {
        let (ask, mut asked) = mpsc::unbounded_channel::<oneshot::Sender<()>>();
        TokioRuntime::spawn(async move {
            while let Some(answer) = asked.recv().await {
                answer.send(()).unwrap();
            }
        });
        let serving = serve(async |opener| {
            for _ in 0..20_000 {
                let (answer, answered) = oneshot::channel();
                let (respond, response) = oneshot::channel();
                opener.execute(answered.map(|it| respond.send(it).unwrap()));
                ask.send(answer).unwrap();
                response.await.unwrap().unwrap();
            }
        });
        tokio::select! {
            biased;
            () = TokioRuntime::sleep(Duration::from_secs(600)) => panic!("the connection hangs"),
            () = serving => {}
        }
    }
}
