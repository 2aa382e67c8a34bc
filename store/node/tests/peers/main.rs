//! Tests of the peer protocol: simulated members talk to a scripted peer.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod admission;
mod bootstrap;
mod elections;
mod fixture;
mod follower;
mod forwarding;
mod fuzzing;
mod leader;
mod random_message;
mod scripted_peer;
mod snapshots;
