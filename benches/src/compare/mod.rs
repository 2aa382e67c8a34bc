//! Measures detcd and etcd alternately, and compares the ratios with their targets.
//!
//! A *case* is a workload on a cluster of a given size. A *round* runs a case once on each of the two servers.
//! `docs/performance.md` describes the method.

mod cases;
mod connection;
mod dataset;
mod flags;
mod generator;
mod meter;
mod metric;
mod probe;
mod report;
mod results;
mod rounds;
mod setup;
mod startup;
#[cfg(test)]
mod tests;
mod watch_stream;
mod workloads;

pub use self::cases::list;
pub use self::flags::{CompareFlags, ReportFlags};
pub use self::report::combine;
pub use self::rounds::run;
