//! Helpers for the tests of the store's packages. They need neither a member nor the simulator, so these tests build
//! in seconds.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

pub mod disk;
pub mod hosts;
pub mod jitter;
pub mod rng;
pub mod task;
