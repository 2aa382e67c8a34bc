//! Helpers for declaring Prometheus metrics. Names, types, labels and buckets are the same as in etcd.
//!
//! Each component owns its metrics and declares them with [`meter!`]. Recording a value takes no lock.

use std::array::from_fn;
use std::borrow::Borrow;
use std::sync::OnceLock;

use prometheus::core::Collector;
use prometheus::{
    Histogram, HistogramOpts, HistogramVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    exponential_buckets,
};

const VALID: &str = "names, labels and buckets are valid";

/// The Prometheus metrics of one component.
pub trait Meter: Sync {
    fn collectors(&self) -> Vec<Box<dyn Collector>>;
}

/// Declares a struct with the metrics of one component. Clones share the metrics.
#[macro_export]
macro_rules! meter {
    (
        $(#[$about:meta])*
        $scope:vis struct $Meter:ident {
            $($(#[$doc:meta])* $field:ident: $Type:ty = $new:expr,)*
        }
    ) => {
        $(#[$about])*
        #[derive(Debug, Clone)]
        $scope struct $Meter {
            $($(#[$doc])* $scope $field: $Type,)*
        }

        impl Default for $Meter {
            fn default() -> Self {
                Self { $($field: $new,)* }
            }
        }

        impl $crate::meter::Meter for $Meter {
            fn collectors(&self) -> Vec<Box<dyn prometheus::core::Collector>> {
                vec![$(Box::new(self.$field.clone())),*]
            }
        }
    };
}

pub use meter;

pub fn counter(name: &str, help: &str) -> IntCounter {
    IntCounter::new(name, help).expect(VALID)
}

pub fn counters(name: &str, help: &str, labels: &[&str]) -> IntCounterVec {
    IntCounterVec::new(Opts::new(name, help), labels).expect(VALID)
}

pub fn gauge(name: &str, help: &str) -> IntGauge {
    IntGauge::new(name, help).expect(VALID)
}

pub fn gauges(name: &str, help: &str, labels: &[&str]) -> IntGaugeVec {
    IntGaugeVec::new(Opts::new(name, help), labels).expect(VALID)
}

/// Options for a histogram with `count` exponential buckets. The upper bounds start at `first` and double each time.
fn buckets(name: &str, help: &str, (first, count): (f64, usize)) -> HistogramOpts {
    HistogramOpts::new(name, help).buckets(exponential_buckets(first, 2.0, count).expect(VALID))
}

/// A histogram with `count` exponential buckets, whose upper bounds start at `first` and double.
pub fn histogram(name: &str, help: &str, first: f64, count: usize) -> Histogram {
    Histogram::with_opts(buckets(name, help, (first, count))).expect(VALID)
}

pub fn histograms(
    name: &str,
    help: &str,
    labels: &[&str],
    first_and_count: (f64, usize),
) -> HistogramVec {
    HistogramVec::new(buckets(name, help, first_and_count), labels).expect(VALID)
}

/// Maximum number of values in a [`Few`].
const FEW_MAX: usize = 64;

/// A small map of fixed capacity, for example for per-member metrics. Entries are never removed, so a lookup takes no
/// lock.
#[derive(Debug)]
pub struct Few<K, V> {
    slots: [OnceLock<(K, V)>; FEW_MAX],
}

impl<K, V> Default for Few<K, V> {
    fn default() -> Self {
        Self { slots: from_fn(|_| OnceLock::new()) }
    }
}

impl<K, V> Few<K, V> {
    /// Returns the value for `key`, inserting `make()` if it is absent. `None` if the key is new and the map is full.
    pub fn get<Q>(&self, key: &Q, make: impl Fn() -> V) -> Option<&V>
    where
        Q: ToOwned<Owned = K> + PartialEq + ?Sized,
        K: Borrow<Q>,
    {
        self.slots
            .iter()
            .map(|slot| slot.get_or_init(|| (key.to_owned(), make())))
            .find(|(known, _)| known.borrow() == key)
            .map(|(_, value)| value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_keeps_its_value_and_there_is_a_limit() {
        let few = Few::default();
        for key in 0..FEW_MAX {
            assert_eq!(few.get(&key, || 2 * key), Some(&(2 * key)));
        }
        assert_eq!(few.get(&7, || 0), Some(&14));
        assert_eq!(few.get(&FEW_MAX, || 0), None);
    }

    #[test]
    fn buckets_double() {
        let histogram = histogram("h", "h", 0.001, 14);
        histogram.observe(0.003);
        let family = histogram.collect().remove(0);
        let buckets = family.get_metric()[0].get_histogram().get_bucket();
        let ends: Vec<f64> = buckets.iter().map(|bucket| bucket.upper_bound()).collect();
        assert_eq!((ends.len(), ends[0], ends[13]), (14, 0.001, 8.192));
        assert_eq!([1, 2].map(|at: usize| buckets[at].cumulative_count()), [0, 1]);
    }
}
