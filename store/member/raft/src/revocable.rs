//! Wraps a stream so that its owner can revoke the reader's access.
//!
//! openraft reuses a follower's request source when it abandons an append stream and opens another. The abandoned
//! stream's transport may still poll that source and take the next request, which the new stream would then miss.
//! Revoking the transport's access prevents this.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use futures_util::{Stream, StreamExt};

struct Shared<S> {
    /// The wrapped stream; `None` after access was revoked.
    stream: Option<S>,
    waiting: Option<Waker>,
}

/// The reader's handle to the stream. It ends when its [`Lender`] is dropped.
pub(super) struct Lent<S>(Arc<Mutex<Shared<S>>>);

/// Revokes access to the stream when dropped. No item is read after that.
pub(super) struct Lender<S>(Arc<Mutex<Shared<S>>>);

pub(super) fn lend<S>(stream: S) -> (Lent<S>, Lender<S>) {
    let shared = Arc::new(Mutex::new(Shared { stream: Some(stream), waiting: None }));
    (Lent(shared.clone()), Lender(shared))
}

impl<S: Stream + Unpin> Stream for Lent<S> {
    type Item = S::Item;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<S::Item>> {
        let mut shared = lock(&self.0);
        let Some(stream) = &mut shared.stream else { return Poll::Ready(None) };
        let polled = stream.poll_next_unpin(context);
        shared.waiting = polled.is_pending().then(|| context.waker().clone());
        polled
    }
}

impl<S> Drop for Lender<S> {
    fn drop(&mut self) {
        let (stream, waiting) = {
            let mut shared = lock(&self.0);
            (shared.stream.take(), shared.waiting.take())
        };
        drop(stream);
        if let Some(waiting) = waiting {
            waiting.wake();
        }
    }
}

fn lock<S>(shared: &Mutex<Shared<S>>) -> MutexGuard<'_, Shared<S>> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::task::Wake;

    use futures_util::FutureExt;
    use futures_util::stream::{iter, pending};

    use super::*;

    #[test]
    fn a_revoked_stream_yields_no_more_items() {
        let (mut lent, lender) = lend(iter([1, 2, 3]));
        assert_eq!(lent.next().now_or_never(), Some(Some(1)));
        drop(lender);
        assert_eq!(lent.next().now_or_never(), Some(None));
    }

    #[test]
    fn revoking_wakes_a_waiting_reader() {
        #[derive(Default)]
        struct Bell(AtomicBool);
        impl Wake for Bell {
            fn wake(self: Arc<Self>) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let (mut lent, lender) = lend(pending::<()>());
        let bell = Arc::new(Bell::default());
        let waker = Waker::from(bell.clone());
        let mut context = Context::from_waker(&waker);
        assert!(lent.poll_next_unpin(&mut context).is_pending());
        assert!(!bell.0.load(Ordering::Relaxed));
        drop(lender);
        assert!(bell.0.load(Ordering::Relaxed));
        assert_eq!(lent.poll_next_unpin(&mut context), Poll::Ready(None));
    }
}
