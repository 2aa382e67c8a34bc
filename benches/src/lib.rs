//! Measurements of detcd, its simulator and its checkers.
//!
//! | module | measures |
//! |---|---|
//! | [`load`] | any etcd v3 endpoint under a closed loop: throughput, latency, CPU time of the servers |
//! | [`side_by_side`] | the same load on detcd and on a real etcd, in turns, in one run |
//! | [`benches_compare`] | every case that has a target, on detcd and a real etcd, with reports |
//! | [`instructions`] | instruction counts of the hot paths, against a baseline |
//! | [`watchers`] | how long events take to reach thousands of watchers |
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
pub mod latency;
pub mod load;
pub mod side_by_side;
pub mod simulator;
pub mod watchers;

pub use benches_compare::{failure, process};
