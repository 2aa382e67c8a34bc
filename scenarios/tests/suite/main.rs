//! Contains the integration tests of this package. They are one program, because linking each test program with the
//! store takes long.

mod beginnings;
mod command;
mod determinism;
mod follower_reads;
mod harness;
mod inspect;
mod invariants;
mod language;
mod misdirected_writes;
mod plans;
mod scoreboard;
