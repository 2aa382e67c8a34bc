//! Tests of elections and snapshots in a simulated cluster.

mod elections;
mod snapshots;
