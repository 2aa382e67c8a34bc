//! Tests the program as its users run it. `scenarios/applications` tests the checks, in simulated time.

#![cfg(test)]

mod control;
mod members;
mod run;
mod served;

const PROGRAM: &str = env!("CARGO_BIN_EXE_detcd-faults");
