//! Measures servers through their client API: detcd beside etcd, or any running [`endpoint`].
//!
//! The comparison measures both servers alternately, and compares the ratios with their targets.
//! A *case* is a workload on a cluster of a given size. A *round* runs a case once on each of the two servers.
//! `docs/internals/benchmark-method.md` describes the method.

mod cases;
mod certificates;
mod command;
mod connection;
mod cpu_clock;
mod dataset;
mod disk_use;
mod empty_server;
pub mod endpoint;
pub mod failure;
mod fields;
mod flags;
mod generator;
pub mod latency;
mod meter;
mod metric;
mod pods;
mod probe;
pub mod process;
mod report;
mod results;
mod rounds;
mod setup;
mod startup;
mod swarm;
#[cfg(test)]
mod tests;
mod users;
mod watch_stream;
mod workloads;

pub use self::command::Command;
pub use self::empty_server::EmptyServer;
pub use self::flags::{CompareFlags, ReportFlags};
pub use self::swarm::Swarm;
