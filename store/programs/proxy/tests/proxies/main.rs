//! Proxies and members in this process. The tests wait for conditions, never for fixed times.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the proxies under test use real files and sockets"
)]

mod auth;
mod calls;
mod careless;
mod flags;
mod gateway;
mod namespace;
mod tls;
mod watch;

#[expect(dead_code, unreachable_pub, reason = "shared with the tests of the daemon")]
#[path = "../../../daemon/tests/process/daemon.rs"]
mod daemon;
#[expect(dead_code, unreachable_pub, reason = "shared with the tests of the member")]
#[path = "../../../../common/tls/src/tests/pki.rs"]
mod pki;
mod relay;
mod user;
mod world;
