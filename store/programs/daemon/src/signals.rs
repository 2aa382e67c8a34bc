//! SIGTERM and SIGINT stop the member. Afterwards, the process terminates by re-raising the signal.
//!
//! A separate thread waits for the signals. It ends the process after [`END_LIMIT`], even if all threads of the runtime
//! are blocked, for example by a disk that hangs or by a log pipe that nobody reads.

use std::ffi::c_int;
use std::time::Duration;
use std::{io, thread};

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level;
use tokio::sync::oneshot;

/// Longest time that the member may take to stop.
pub(crate) const STOP_LIMIT: Duration = Duration::from_secs(17);
/// Longest time from the signal to the end of the process.
const END_LIMIT: Duration = Duration::from_secs(18);
const _: () = assert!(END_LIMIT.as_secs() < 20, "a member must end within 20 s of the signal");

/// Receives the first SIGTERM or SIGINT. Later signals are ignored, as in etcd.
pub(crate) struct EndSignal {
    received: oneshot::Receiver<c_int>,
}

impl EndSignal {
    fn listen() -> io::Result<Self> {
        let mut signals = Signals::new([SIGTERM, SIGINT])?;
        let (sender, received) = oneshot::channel();
        thread::Builder::new().name("signals".to_owned()).spawn(move || {
            let Some(signal) = signals.forever().next() else { return };
            // The receiver is gone if the process is already ending.
            let _ = sender.send(signal);
            thread::sleep(END_LIMIT);
            end_by(signal);
        })?;
        Ok(Self { received })
    }

    /// Waits for the signal. Must not be called again after it has returned.
    pub(crate) async fn received(&mut self) -> c_int {
        match (&mut self.received).await {
            Ok(signal) => signal,
            Err(_) => std::future::pending().await,
        }
    }
}

/// Runs `work` on a new runtime, and gives it the signal.
pub(crate) fn with_runtime<T>(
    work: impl AsyncFnOnce(EndSignal) -> Result<T, String>,
) -> Result<T, String> {
    let signal = EndSignal::listen().map_err(|error| format!("cannot handle signals: {error}"))?;
    let runtime = tokio::runtime::Runtime::new().map_err(|error| error.to_string())?;
    let ended = runtime.block_on(work(signal));
    // Dropping the runtime would wait for its blocking threads. One may hang in an fsync or a DNS lookup, or verify a
    // large file.
    runtime.shutdown_background();
    ended
}

pub(crate) fn name(signal: c_int) -> &'static str {
    low_level::signal_name(signal).unwrap_or("unknown")
}

/// Terminates the process by re-raising the signal with its default handler. systemd treats this as
/// a clean shutdown, whereas it treats a nonzero exit code as a failure.
pub(crate) fn end_by(signal: c_int) -> ! {
    // The kernel does not deliver an unhandled signal to PID 1, such as the main process of a
    // container.
    if std::process::id() == 1 {
        low_level::exit(0)
    }
    // This call returns only if the operating system refuses to reset the handler.
    let _ = low_level::emulate_default_handler(signal);
    low_level::exit(128 + signal)
}
