//! Measurements of detcd, its simulator and its checkers.
//!
//! | module | measures |
//! |---|---|
//! | [`benches_compare`] | servers through their client API; a package of its own, because it builds much faster |
//! | [`instructions`] | instruction counts of the hot paths, against a baseline |
//! | [`simulator`] | how fast the simulator runs a whole cluster |
//! | [`checked_run`] | how fast complete simulated runs are, with clients, watchers and all checkers |
//! | [`checker`] | how long the strict serializability checker takes |
//!
//! Do not compare numbers of different runs, because the machine and its other load differ. Compare the ratios within
//! one run, and prefer CPU time to throughput, because the load generator uses the same cores as the servers.
//!
//! Servers are measured only through the client API, so the same measurements work for detcd and etcd.

pub mod checked_run;
pub mod checker;
pub mod instructions;
pub mod load;
pub mod simulator;

pub use benches_compare::endpoint::{side_by_side, watchers};
pub use benches_compare::{failure, latency, process};
