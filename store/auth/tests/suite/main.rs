//! Tests of tokens, alone and in a simulated cluster.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod jwt;
mod jwt_cluster;
mod secrets;
