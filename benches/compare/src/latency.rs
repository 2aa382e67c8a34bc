//! Collects the latencies of single requests and computes percentiles.

use std::fmt;
use std::time::Duration;

use hdrhistogram::Histogram;

/// A histogram in microseconds, with three significant digits.
#[derive(Debug, Clone, PartialEq)]
pub struct Latencies(Histogram<u64>);

impl Eq for Latencies {}

impl Default for Latencies {
    fn default() -> Self {
        let day = 86_400_000_000;
        Self(Histogram::new_with_max(day, 3).expect("hdrhistogram supports up to five digits"))
    }
}

impl Latencies {
    pub fn add(&mut self, took: Duration) {
        self.0.saturating_record(took.as_micros() as u64);
    }

    pub fn merge(&mut self, other: Self) {
        self.0.add(other.0).expect("all histograms have the same range");
    }

    pub fn count(&self) -> usize {
        self.0.len() as usize
    }

    /// The latency that `percent` of the requests did not exceed; zero without requests.
    pub fn percentile(&self, percent: usize) -> Duration {
        Duration::from_micros(self.0.value_at_percentile(percent as f64))
    }

    pub(crate) fn millis_at(&self, quantile: f64) -> f64 {
        self.0.value_at_quantile(quantile) as f64 / 1e3
    }

    /// Corrects for coordinated omission. A closed-loop client sends nothing while it waits for a slow response. The
    /// correction adds the requests that the client would have sent meanwhile, one per median latency.
    pub(crate) fn corrected(&self) -> Self {
        Self(self.0.clone_correct(self.0.value_at_quantile(0.5)))
    }
}

/// Prints milliseconds with two decimals.
#[derive(Debug, Clone, Copy)]
pub struct Millis(pub Duration);

impl fmt::Display for Millis {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{:.2} ms", self.0.as_secs_f64() * 1e3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn latencies(micros: impl IntoIterator<Item = u64>) -> Latencies {
        let mut latencies = Latencies::default();
        micros.into_iter().for_each(|micros| latencies.add(Duration::from_micros(micros)));
        latencies
    }

    #[test]
    fn percentiles_are_nearest_ranks() {
        let hundred = latencies((1..=100).rev());
        assert_eq!(hundred.percentile(50), Duration::from_micros(50));
        assert_eq!(hundred.percentile(99), Duration::from_micros(99));
        assert_eq!(hundred.percentile(100), Duration::from_micros(100));
        assert_eq!(latencies([7]).percentile(1), Duration::from_micros(7));
        assert_eq!(latencies([]).percentile(99), Duration::ZERO);
    }
}
