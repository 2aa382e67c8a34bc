//! Tests the write-ahead log on disks that lose unsynced data, return damaged data or fail.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod behaviour;
mod damage;
mod failure;
mod model;
mod power_loss;
mod programs;
mod world;
