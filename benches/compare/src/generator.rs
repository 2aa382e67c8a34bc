//! Runs operations in a closed or an open loop, and records their latencies.

use std::cell::{Cell, RefCell};
use std::time::{Duration, Instant};

use futures_util::TryStreamExt;
use futures_util::stream::FuturesUnordered;

use crate::failure::{Result, ensure};
use crate::latency::Latencies;
use crate::metric::{Metric, Sample};

/// The share of the requested rate that an open loop must achieve.
const ACHIEVED_MIN: f64 = 0.9;
/// tokio's timers round up to whole milliseconds, so they can fire this late on an idle machine.
const TIMER_SLACK: Duration = Duration::from_millis(2);

/// Waits until an operation of an open loop is due, and returns the time from which its latency counts.
///
/// An overdue operation counts from `due`, so its latency includes the wait for earlier operations. This avoids
/// coordinated omission. Only the rounding of the timer is left out of the latency.
pub(crate) async fn wait_until(due: Instant) -> Instant {
    if due <= Instant::now() {
        return due;
    }
    tokio::time::sleep_until(due.into()).await;
    Instant::now().min(due + TIMER_SLACK)
}

/// Calls `operation` once for each number in `0..operations`, and returns the latency metrics. The first error ends
/// the load.
///
/// Each client runs one operation at a time. With a `rate` per second, operations start on a fixed schedule (open
/// loop). Without a rate, a client starts an operation as soon as its last one has ended (closed loop).
pub(crate) async fn generate<C>(
    clients: &mut [C],
    operations: u64,
    rate: Option<u32>,
    operation: impl AsyncFn(&mut C, u64) -> Result<()>,
) -> Result<Sample> {
    Ok(generate_for(Duration::ZERO, clients, operations, rate, operation).await?.0)
}

/// Like [`generate`], but continues beyond `operations` until `duration_min` has passed. Also returns the number of
/// completed operations.
pub(crate) async fn generate_for<C>(
    duration_min: Duration,
    clients: &mut [C],
    operations: u64,
    rate: Option<u32>,
    operation: impl AsyncFn(&mut C, u64) -> Result<()>,
) -> Result<(Sample, u64)> {
    let (latencies, next) = (RefCell::new(Latencies::default()), Cell::new(0));
    let start = Instant::now();
    let run_client = async |client: &mut C| -> Result<()> {
        while next.get() < operations || start.elapsed() < duration_min {
            let number = next.replace(next.get() + 1);
            let begin = match rate {
                Some(rate) => wait_until(start + Duration::from_secs(number) / rate).await,
                None => Instant::now(),
            };
            operation(client, number).await?;
            latencies.borrow_mut().add(begin.elapsed());
        }
        Ok(())
    };
    let running = FuturesUnordered::new();
    for client in clients {
        running.push(run_client(client));
    }
    running.try_collect::<()>().await?;
    let achieved = next.get() as f64 / start.elapsed().as_secs_f64();
    let sample = summarize(&latencies.borrow(), achieved, rate)?;
    Ok((sample, next.get()))
}

fn summarize(latencies: &Latencies, achieved: f64, rate: Option<u32>) -> Result<Sample> {
    let mut sample = Sample::from([
        (Metric::P50Ms, latencies.millis_at(0.5)),
        (Metric::P99Ms, latencies.millis_at(0.99)),
    ]);
    if let Some(rate) = rate {
        ensure!(
            achieved >= f64::from(rate) * ACHIEVED_MIN,
            "the open loop achieved {achieved:.0} of {rate} operations per second; use a lower --rate"
        );
    } else {
        sample.insert(Metric::CorrectedP99Ms, latencies.corrected().millis_at(0.99));
    }
    Ok(sample)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_long_stall_raises_only_the_corrected_percentile() {
        let mut latencies = Latencies::default();
        (0..1_000).for_each(|_| latencies.add(Duration::from_millis(1)));
        latencies.add(Duration::from_secs(1));
        let sample = summarize(&latencies, 500.0, None).unwrap();
        assert_eq!(sample[&Metric::P99Ms], 1.0);
        assert!((970.0..990.0).contains(&sample[&Metric::CorrectedP99Ms]), "{sample:?}");
    }

    #[tokio::test]
    async fn an_overdue_operation_counts_from_its_scheduled_time() {
        let due = Instant::now() - Duration::from_secs(1);
        assert_eq!(wait_until(due).await, due);
    }

    #[tokio::test]
    async fn an_open_loop_below_its_rate_is_rejected() {
        let mut clients = [()];
        let slow = generate(&mut clients, 3, Some(1_000), async |(), _| {
            tokio::time::sleep(Duration::from_millis(5)).await;
            Ok(())
        });
        assert!(slow.await.unwrap_err().to_string().contains("of 1000 operations per second"));
        summarize(&Latencies::default(), 950.0, Some(1_000)).unwrap();
    }
}
