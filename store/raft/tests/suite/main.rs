//! Tests of elections, the log and snapshots in a simulated cluster.

mod elections;
mod log_store;
mod snapshots;
