//! Tests the program as its users run it. `scenarios/applications` tests the checks, in simulated time.

#![cfg(test)]

mod campaigns;
mod control;
mod folder;
mod like_etcd;
mod members;
mod run;
mod served;
mod suites;

const PROGRAM: &str = env!("CARGO_BIN_EXE_detcd-faults");
