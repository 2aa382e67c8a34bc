//! Prefixes log lines with the simulated time, the number of the run's latest trace event, and the machine.
//!
//! Two runs with the same seed print the same lines.

mod transcript;
mod warnings;

use std::fmt;
use std::io;
use std::time::Duration;

use tracing::subscriber::DefaultGuard;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::{EnvFilter, Layer as _};

pub use self::transcript::{Line, Transcript};
pub use self::warnings::{count_warnings, lines, warnings};
use crate::context;
use crate::trace::Trace;

/// Prints the log of this run to standard error until the guard is dropped. `filter` has the syntax of `RUST_LOG`,
/// such as `info,openraft=warn`.
///
/// Must be called inside the run. Other runs have their own threads and are not affected.
pub fn to_stderr(trace: &Trace, filter: &str) -> DefaultGuard {
    to_writer(trace, filter, io::stderr)
}

/// Like [`to_stderr`], but prints to any writer.
pub fn to_writer<W: io::Write>(
    trace: &Trace,
    filter: &str,
    writer: impl Fn() -> W + Send + Sync + 'static,
) -> DefaultGuard {
    let lines = tracing_subscriber::fmt::layer()
        .with_timer(SimulatedTime { trace: trace.clone() })
        .with_ansi(false)
        // Ignores failed writes. The subscriber would report them on standard error, which panics if that is a closed
        // pipe.
        .log_internal_errors(false)
        .with_writer(writer)
        .with_filter(EnvFilter::new(filter));
    tracing::subscriber::set_default(warnings::subscriber().with(lines))
}

struct SimulatedTime {
    trace: Trace,
}

impl FormatTime for SimulatedTime {
    fn format_time(&self, out: &mut Writer<'_>) -> fmt::Result {
        let origin = self.trace.origin();
        let micros = origin.elapsed(Duration::from_nanos(context::true_nanos())).as_micros();
        let (millis, rest) = (micros / 1000, micros % 1000);
        write!(out, "[{}s{millis}.{rest:03} e{}]", origin.prefix(), self.trace.digest().count)?;
        context::machine_name().map_or(Ok(()), |machine| write!(out, " {machine}"))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use openraft_rt::AsyncRuntime;

    use super::*;
    use crate::runtime::{SimRuntime, run};
    use crate::trace::Origin;

    #[derive(Clone, Default)]
    struct Buffer(Arc<Mutex<Vec<u8>>>);

    impl io::Write for Buffer {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().expect("nobody panicked").extend_from_slice(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn lines_carry_simulated_time_and_the_number_of_the_last_event() {
        let buffer = Buffer::default();
        let writer = buffer.clone();
        run(1, move || async move {
            let trace = Trace::default();
            let _guard = to_writer(&trace, "info", move || writer.clone());
            SimRuntime::sleep(Duration::from_millis(1500)).await;
            trace.event("something", &[]);
            tracing::info!(term = 3, "became leader");
            tracing::debug!("not asked for");
            trace.set_origin(Origin::Pending);
            tracing::info!("before the origin");
            trace.set_origin(Origin::At(Duration::from_secs(1)));
            tracing::info!("after the origin");
        });
        let text = String::from_utf8(buffer.0.lock().expect("nobody panicked").clone());
        let text = text.expect("lines are text");
        let prefixes: Vec<&str> = text.lines().filter_map(|line| line.split(']').next()).collect();
        assert_eq!(prefixes, ["[s1500.000 e1", "[setup s1500.000 e1", "[s500.000 e1"]);
        assert!(text.contains("became leader term=3"), "{text}");
    }
}
