//! Samples the stacks of the threads that use the CPU.
//!
//! `pprof` unwinds each stack with libgcc in a SIGPROF handler. This deadlocks if the unwinder needs a lock that the
//! interrupted code holds. To avoid this, a dynamically linked build discards samples that interrupt a system library.
//! A static build cannot recognise such samples, so it relies on the lock-free unwinding of GCC 12 and glibc 2.35.
//!
//! The crate's other unwinders are less safe: `framehop-unwinder` allocates in its first signal, and `frame-pointer`
//! needs a rebuilt standard library.

use std::convert::Infallible;
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

use detcd_node::runtime::Runtime as _;
use detcd_node::runtime::tokio::TokioRuntime;
use pprof::{Frames, ProfilerGuardBuilder, Report, Symbol};
use tokio::sync::Semaphore;

use super::format;

const SAMPLES_PER_SECOND: i32 = 100;
const SYSTEM_LIBRARIES: [&str; 8] =
    ["libc.so", "libc-2", "libgcc", "libpthread", "ld-linux", "vdso", "libsystem_", "libunwind"];

/// Allows one profile at a time, because a process has only one profiling timer.
static TIMER: Semaphore = Semaphore::const_new(1);

pub(super) enum Error {
    Busy,
    Failed(String),
}

/// Returns a profile file. Dropping the future ends the sampling.
pub(super) async fn record(duration: Duration) -> Result<Vec<u8>, Error> {
    let timer = TIMER.try_acquire().map_err(|_| Error::Busy)?;
    let (_waiting, caller) = mpsc::channel();
    let recorded = TokioRuntime::blocking(move || {
        let _timer = timer;
        let report = sample(duration, &caller).map_err(explain)?;
        format::encode(&report).map_err(|error| error.to_string())
    });
    recorded.await.map_err(Error::Failed)
}

fn sample(duration: Duration, caller: &Receiver<Infallible>) -> pprof::Result<Report> {
    let profiler = ProfilerGuardBuilder::default()
        .frequency(SAMPLES_PER_SECOND)
        .blocklist(&SYSTEM_LIBRARIES)
        .build()?;
    tracing::info!(?duration, "recording a CPU profile");
    let Err(_timeout_or_caller_gone) = caller.recv_timeout(duration);
    profiler.report().frames_post_processor(remove_unwinder).build()
}

/// Removes the unwinder's own frames from the top of a stack. `pprof` removes only its signal handler, so these frames
/// would be in every sample and appear to use all the CPU time.
fn remove_unwinder(stack: &mut Frames) {
    let unwinds = |symbol: &Symbol| {
        let name = symbol.name();
        name.contains("backtrace::") || name.contains("_Unwind_")
    };
    let count = stack.frames.iter().take_while(|frame| frame.iter().any(unwinds)).count();
    stack.frames.drain(..count);
}

fn explain(error: pprof::Error) -> String {
    match error {
        pprof::Error::CreatingError => format!(
            "cannot create a file in {}; restart the member with a writable directory in TMPDIR",
            std::env::temp_dir().display()
        ),
        other => other.to_string(),
    }
}
