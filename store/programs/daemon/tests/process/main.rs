//! Tests with real processes, sockets and files: what a member guarantees when its process dies, and when it refuses to
//! start. All tests wait for conditions, not for fixed times, so they do not depend on the machine's speed.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the members under test use real files and sockets"
)]

mod calls;
mod connections;
mod console;
mod crash;
#[expect(unreachable_pub, reason = "shared with a library of another workspace")]
mod daemon;
mod data_dir;
mod defragment;
mod discovery;
mod gateway;
mod http;
mod listeners;
#[expect(unreachable_pub, reason = "shared with a library of another workspace")]
mod load;
mod metrics_reference;
mod monitoring;
#[path = "../../../../common/srv/tests/name_server/mod.rs"]
mod name_server;
mod neighbours;
#[expect(dead_code, unreachable_pub, reason = "shared with the tests of the member")]
#[path = "../../../../common/tls/src/tests/pki.rs"]
mod pki;
mod profiles;
mod proxies;
mod readiness;
mod reload;
mod settings;
mod srv;
mod start;
mod stop;
mod takeover;
mod tls;
mod traces;
mod typed;
mod web_socket;

/// The daemon that was built with these tests.
const BINARY: &str = env!("CARGO_BIN_EXE_detcd");
