//! Lets a run take other random choices from some moment on. Until that moment, its events stay the same.

use std::cell::Cell;

use crate::context;
use crate::random::{Key, Stream, Streams};

thread_local! {
    /// The true time of the branch in nanoseconds, and its number. Each run has its own thread.
    static BRANCH: Cell<Option<(u64, u64)>> = const { Cell::new(None) };
}

pub(crate) fn set(at: u64, number: u64) {
    BRANCH.set(Some((at, number)));
}

/// The randomness for a choice that is made now.
pub(crate) fn streams(of_run: Streams) -> Streams {
    match BRANCH.get() {
        Some((at, number)) if context::true_nanos() >= at => {
            Streams::new(of_run.draw(Stream::Fault, Key::of("branch").number(number)).bits())
        }
        _ => of_run,
    }
}
