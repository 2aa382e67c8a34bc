//! Tests watches from the client's requests to the responses, with an in-memory history.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod delivery;
mod history;
mod lag;
mod lifecycle;
mod model;
mod permissions;
mod progress;
mod world;
