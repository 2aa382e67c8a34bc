//! Implements hyper's executor and timer with a [`Runtime`].

use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use detcd_runtime::Runtime;
use sync_wrapper::SyncFuture;

/// Spawns a task for each future.
#[derive(Debug, Clone, Default)]
pub struct Executor<R> {
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime, F> hyper::rt::Executor<F> for Executor<R>
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, future: F) {
        drop(R::spawn(future));
    }
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Timer<R> {
    runtime: PhantomData<fn() -> R>,
}

/// Makes a sleep `Sync`, because hyper requires it. hyper polls the sleep only through `&mut`.
struct Sleep<S> {
    inner: Pin<Box<SyncFuture<S>>>,
}

impl<S: Future<Output = ()>> Future for Sleep<S> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.inner.as_mut().poll(context)
    }
}

impl<S: Future<Output = ()> + Send + 'static> hyper::rt::Sleep for Sleep<S> {}

impl<R: Runtime> hyper::rt::Timer for Timer<R> {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Sleep { inner: Box::pin(SyncFuture::new(R::sleep(duration))) })
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        self.sleep(deadline.saturating_duration_since(self.now()))
    }
}
