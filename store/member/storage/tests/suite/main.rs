//! Tests the storage on disks that fail or lose power, and compares its state with a model.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod blank_read;
mod defragment;
mod disk_errors;
mod failure;
mod format_versions;
mod freed_space;
mod install;
mod invalid_snapshots;
mod lost_write;
mod manifest;
mod many_rows;
mod model;
mod power_loss;
mod reads;
mod restore;
mod world;
