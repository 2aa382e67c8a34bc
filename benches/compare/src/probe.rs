//! Measures the latency of puts during a long operation, such as a compaction.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio::task::JoinHandle;

use crate::connection::Connection;
use crate::failure::{Result, ensure};
use crate::generator::wait_until;
use crate::latency::Latencies;
use crate::metric::{Metric, Sample};

/// The puts are this far apart so that they add little to the CPU time that is measured for the operation.
const INTERVAL: Duration = Duration::from_millis(50);
/// After the end of the operation, failed puts are retried for this long.
const RETRY_LIMIT: Duration = Duration::from_secs(10);

pub(crate) struct Probe {
    /// The time at which the operation ended.
    end: Arc<OnceLock<Instant>>,
    thread: JoinHandle<Result<Sample>>,
}

impl Probe {
    /// The puts run in their own thread, because decoding a large scan or syncing a snapshot blocks the main thread.
    pub(crate) fn start(endpoint: String) -> Self {
        let (start, end) = (Instant::now(), Arc::new(OnceLock::new()));
        let shared_end = Arc::clone(&end);
        let thread = tokio::task::spawn_blocking(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(send_puts(&endpoint, start, &shared_end))
        });
        Self { end, thread }
    }

    /// Marks the end of the operation. Puts that are already due are still sent.
    pub(crate) fn stop(&self) {
        self.end.get_or_init(Instant::now);
    }

    pub(crate) async fn finish(mut self) -> Result<Sample> {
        self.stop();
        (&mut self.thread).await?
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        self.stop();
    }
}

async fn send_puts(endpoint: &str, start: Instant, end: &OnceLock<Instant>) -> Result<Sample> {
    let connection = Connection::open(endpoint).await?;
    let (mut latencies, mut puts, mut failed) = (Latencies::default(), 0, 0_u32);
    let duration = loop {
        let due = start + INTERVAL * puts;
        let begin = wait_until(due).await;
        if let Some(end) = end.get().filter(|end| **end < due) {
            break *end - start;
        }
        // etcd lets puts time out during a long defragmentation. The latency of such a put includes its retries.
        while let Err(error) = connection.put("probe".into(), "value".into()).await {
            let may_retry = end.get().is_none_or(|end| end.elapsed() < RETRY_LIMIT);
            ensure!(may_retry && !error.is::<h2::Error>(), "a concurrent put failed: {error}");
            failed += 1;
            tokio::time::sleep(INTERVAL).await;
        }
        latencies.add(begin.elapsed());
        puts += 1;
    };
    let longest = latencies.millis_at(1.0);
    let mut sample = Sample::from([
        (Metric::PutP50Ms, latencies.millis_at(0.5)),
        (Metric::PutP99Ms, latencies.millis_at(0.99)),
        (Metric::LongestPutMs, longest),
        (Metric::FailedPuts, failed.into()),
    ]);
    // A short operation could block the server between two puts without delaying either of them.
    if duration >= INTERVAL * 4 {
        sample.insert(Metric::BlockedShare, longest / 1e3 / duration.as_secs_f64());
    }
    Ok(sample)
}
