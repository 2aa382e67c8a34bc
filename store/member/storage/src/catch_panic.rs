//! Turns panics in work on the database into errors.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};

use detcd_runtime::Runtime;

use super::error::{Error, damaged};
use super::files::STATE_FILE;

/// Runs `work` on a blocking thread, and converts panics to errors like [`guarded`].
pub(super) async fn blocking<R: Runtime, T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    R::blocking(move || guarded(work)).await
}

/// Runs `work`, and converts a panic to [`Error::Damaged`].
///
/// redb does not verify the pages that it reads, and some damage makes it panic. The member must then end with a clear
/// message instead of silently losing one task. The storage does not use the database after the error, so no
/// partial change becomes visible.
pub(super) fn guarded<T>(work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|panic| {
        Err(damaged(STATE_FILE, &format!("the database engine panicked: {}", message(&*panic))))
    })
}

fn message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}
