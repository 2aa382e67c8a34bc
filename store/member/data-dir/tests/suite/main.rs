//! Tests of the takeover of etcd's directories, also with simulated faults.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod takeover;
mod takeover_faults;
