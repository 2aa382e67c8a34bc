//! Ends a leader's stream of append requests when the member has left the term.
//!
//! openraft builds a request from the current end of the log, and only then checks that the member is still leader.
//! The next leader may have shortened the log, and openraft asserts that it never ends before the last entry sent.

use std::pin::Pin;
use std::task::{Context, Poll};

use detcd_runtime::Runtime;
use futures_util::{Stream, StreamExt};

use super::log_store::LogStore;

/// The term that a member had at one moment.
#[derive(Clone)]
pub(super) struct Term<R: Runtime> {
    number: u64,
    log_store: LogStore<R>,
}

impl<R: Runtime> Term<R> {
    pub(super) fn current(log_store: LogStore<R>) -> Self {
        Self { number: log_store.term(), log_store }
    }
}

pub(super) struct DuringTerm<R: Runtime, S> {
    /// `None` if the requests belong to no term.
    pub(super) term: Option<Term<R>>,
    pub(super) requests: S,
}

impl<R: Runtime, S: Unpin> Unpin for DuringTerm<R, S> {}

impl<R: Runtime, S: Stream + Unpin> Stream for DuringTerm<R, S> {
    type Item = S::Item;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<S::Item>> {
        if self.term.as_ref().is_some_and(|term| term.log_store.term() > term.number) {
            return Poll::Ready(None);
        }
        self.requests.poll_next_unpin(context)
    }
}
