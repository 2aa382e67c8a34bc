//! Tests of passwords and tokens.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod jwt;
mod secrets;
