//! All integration tests, in one binary because linking against the store is slow.

mod accidents;
mod actors;
mod branches;
mod command;
mod determinism;
mod explore;
mod fixed_seeds;
mod follower_reads;
mod harness;
mod history_prefixes;
mod inspect;
mod invariants;
mod language;
mod late_founder;
mod misdirected_writes;
mod mistakes;
mod plans;
mod scoreboard;
mod selections;
mod slow_failover;
mod snapshot_on_full_disk;
mod step_counts;
mod support;
mod triggers;
