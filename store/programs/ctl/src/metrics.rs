//! Reads values from a member's `/metrics` page.

use crate::http_page::HttpClient;
use crate::print::readable;

pub(crate) const FSYNC: &str = "etcd_disk_wal_fsync_duration_seconds";

/// A page in Prometheus's text format.
#[derive(Debug, Clone, Default)]
pub(crate) struct Metrics(pub(crate) String);

impl Metrics {
    pub(crate) async fn fetch(http_client: &HttpClient<'_>) -> Result<Self, String> {
        let page = http_client.get("/metrics").await?;
        if !page.status().is_success() {
            return Err(page.status().to_string());
        }
        Ok(Self(String::from_utf8_lossy(page.body()).into_owned()))
    }

    /// The labels and the value of each series of a metric.
    pub(crate) fn series<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a str, f64)> {
        self.0.lines().filter_map(move |line| {
            let rest = line.strip_prefix(name)?;
            let (labels, value) = match rest.strip_prefix('{') {
                Some(rest) => rest.rsplit_once('}')?,
                None => ("", rest.strip_prefix(' ')?),
            };
            Some((labels, value.split_whitespace().next()?.parse().ok()?))
        })
    }

    /// The sum of all series; `None` if the metric is missing.
    pub(crate) fn sum(&self, name: &str) -> Option<f64> {
        self.series(name).map(|(_, value)| value).reduce(|sum, value| sum + value)
    }

    /// The number of calls of these gRPC methods.
    pub(crate) fn calls(&self, methods: &[&str]) -> f64 {
        let is_chosen =
            |labels| label(labels, "grpc_method").is_some_and(|it| methods.contains(&it));
        let chosen =
            self.series("grpc_server_started_total").filter(|(labels, _)| is_chosen(labels));
        chosen.fold(0.0, |sum, (_, count)| sum + count)
    }

    /// Describes the clients that the member has slowed most, such as "user ann (writes)".
    pub(crate) fn slowed_clients(&self) -> Option<String> {
        let mut all: Vec<_> = self.series("detcd_slowed_clients").collect();
        all.sort_by(|one, other| other.1.total_cmp(&one.1));
        let describe = |(labels, _): &(&str, f64)| {
            Some(format!("{} ({})", label(labels, "client")?, label(labels, "reason")?))
        };
        let mut named: Vec<_> = all.iter().filter_map(describe).take(3).collect();
        named.extend((all.len() > 3).then(|| format!("and {} more", all.len() - 3)));
        (!named.is_empty()).then(|| readable::text(named.join(", ").as_bytes()))
    }

    /// Merges all series of a histogram.
    pub(crate) fn histogram(&self, name: &str) -> Histogram {
        let name = format!("{name}_bucket");
        let mut buckets: Vec<(f64, f64)> = self
            .series(&name)
            .filter_map(|(labels, count)| Some((label(labels, "le")?.parse().ok()?, count)))
            .collect();
        buckets.sort_by(|one, other| one.0.total_cmp(&other.0));
        let equal = buckets.chunk_by(|one, next| one.0 == next.0);
        Histogram(
            equal.map(|same| (same[0].0, same.iter().map(|(_, count)| count).sum())).collect(),
        )
    }
}

/// Extracts the value of the label `name` from `a="x",b="y"`. Values that contain a comma are not supported.
pub(crate) fn label<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    labels
        .split(',')
        .find_map(|pair| pair.strip_prefix(name)?.strip_prefix("=\"")?.strip_suffix('"'))
}

/// Ascending upper bounds with cumulative counts.
#[derive(Debug)]
pub(crate) struct Histogram(Vec<(f64, f64)>);

impl Histogram {
    pub(crate) fn count(&self) -> f64 {
        self.0.last().map_or(0.0, |(_, count)| *count)
    }

    pub(crate) fn since(&self, earlier: &Self) -> Self {
        Self(self.0.iter().zip(&earlier.0).map(|(now, then)| (now.0, now.1 - then.1)).collect())
    }

    /// Interpolates within the bucket, like Prometheus's `histogram_quantile`.
    pub(crate) fn p99(&self) -> Option<f64> {
        let rank = Some(0.99 * self.count()).filter(|rank| *rank > 0.0)?;
        let at = self.0.iter().position(|(_, count)| *count >= rank)?;
        let (low, below) = at.checked_sub(1).map_or((0.0, 0.0), |before| self.0[before]);
        let (high, count) = self.0[at];
        Some(if high.is_finite() {
            low + (high - low) * (rank - below) / (count - below)
        } else {
            low
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metric_is_found_among_others() {
        let metrics =
            Metrics("# TYPE a gauge\na 2.5e+07\na_b 1\nc{x=\"} \"} 1\nc{x=\"y\"} 2 99\n".into());
        assert_eq!(["a", "c", "d"].map(|name| metrics.sum(name)), [Some(2.5e7), Some(3.0), None]);
    }

    #[test]
    fn percentiles_are_interpolated() {
        let of = |counts: [u32; 3]| {
            let lines = ["1", "2", "+Inf"].iter().zip(counts);
            Metrics(lines.map(|(le, count)| format!("h_bucket{{le=\"{le}\"}} {count}\n")).collect())
                .histogram("h")
        };
        assert_eq!(of([98, 100, 100]).p99(), Some(1.5));
        assert_eq!(of([900, 900, 901]).since(&of([900; 3])).p99(), Some(2.0));
        assert_eq!(of([1; 3]).since(&of([5; 3])).p99(), None);
    }
}
