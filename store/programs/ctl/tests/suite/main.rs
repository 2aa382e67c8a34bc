//! All integration tests of this package, in one binary because linking the store is slow.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

mod arguments;
mod bulk;
mod check;
mod concurrency;
mod corruption;
mod discovery;
mod doctor;
mod endpoints;
mod formats;
mod golden;
mod golden_snapshot;
mod help;
mod login;
mod mirror;
mod offline;
mod retries;
mod tls;
mod top;
mod transcript;
mod watch;

mod cases;
mod fixture;
mod member;
#[path = "../../../../common/srv/tests/name_server/mod.rs"]
mod name_server;
#[expect(dead_code, unreachable_pub, reason = "shared with the tests of the member")]
#[path = "../../../../common/tls/src/tests/pki.rs"]
mod pki;
#[path = "../../../proxy/tests/proxies/relay.rs"]
mod relay;
