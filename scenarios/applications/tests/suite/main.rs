//! Tests the library through its public interface.

#![cfg(test)]

mod build_flags;
mod checks;
mod client_faults;
mod faults;
mod invalid;
mod programs;
mod unusual_calls;

use std::fmt::Debug;
use std::time::Duration;

use detcd_sim::{Failure, FailureKind, Machine, Outcome, Simulation};

/// A minimal simulation: one seed, one member, one second, and no faults.
fn small<S: Default + Debug + Send + 'static>(name: &str) -> Simulation<S> {
    let second = Duration::from_secs(1);
    Simulation::new(name).members(1).seeds(0..1).script("").duration(second).recovery_limit(second)
}

async fn idle(_: Machine<()>) -> Outcome {
    std::future::pending().await
}

#[track_caller]
fn fails<S>(simulation: Simulation<S>, kind: FailureKind, text: &str) -> Failure
where
    S: Default + Debug + Send + 'static,
{
    let failure = simulation.try_run().expect_err(text);
    assert!(failure.kind == kind && failure.message.contains(text), "{failure}");
    failure
}
