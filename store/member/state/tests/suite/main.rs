//! Tests the applied state on its storage.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod closing;
mod hash;
mod indexed_events;
mod member;
mod overtaken_reads;
mod replacement;
