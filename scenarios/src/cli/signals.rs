//! Ends a campaign cleanly after a signal: current runs finish, and the report is written.

use std::io;
use std::process;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use tokio::runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::screen::complain;

/// Shells report the death by signal N as exit code 128 + N.
const BY_SIGNAL: i32 = 128;

/// Returns a flag that SIGINT or SIGTERM sets. A second signal ends the process at once.
pub(super) fn flag() -> io::Result<Arc<AtomicBool>> {
    let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
    let both = {
        let _inside = runtime.enter();
        (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?)
    };
    let flag = Arc::new(AtomicBool::new(false));
    let raised = Arc::clone(&flag);
    thread::Builder::new()
        .name("signals".to_owned())
        .spawn(move || runtime.block_on(listen(both, &raised)))?;
    Ok(flag)
}

async fn listen((mut interrupt, mut terminate): (Signal, Signal), raised: &AtomicBool) {
    loop {
        let number = tokio::select! {
            biased;
            _ = interrupt.recv() => SignalKind::interrupt().as_raw_value(),
            _ = terminate.recv() => SignalKind::terminate().as_raw_value(),
        };
        if raised.swap(true, Ordering::Relaxed) {
            process::exit(BY_SIGNAL + number);
        }
        complain("stopping after the current runs; send the signal again to exit at once");
    }
}
