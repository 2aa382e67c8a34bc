//! Tests of the client API of one member on tokio.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod api;
mod client_limits;
mod concurrency;
mod gateway;
mod golden;
mod http_json;
mod kubernetes;
mod large_range;
mod maintenance;
mod member;
mod metrics;
mod range_stream;
mod revocation;
mod stop;
mod threads;
