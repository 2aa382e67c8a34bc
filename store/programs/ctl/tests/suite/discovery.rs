//! `--discovery-srv` (K5).

use std::net::SocketAddr;
use std::process::Command;

use crate::fixture::Fixture;
use crate::name_server;

/// Puts a key with discovery in the domain `a.test`. Returns stdout and stderr.
pub(crate) fn put(name_server: SocketAddr, flags: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_detcdctl"));
    command.env("DETCD_DNS_SERVER", name_server.to_string());
    // This endpoint is invalid, so only a discovered one is ever dialled.
    command.args(["put", "k", "v", "-d", "a.test", "--endpoints=none://"]).args(flags);
    let output = command.output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn endpoints_come_from_srv_records() {
    let store = Fixture::start().await;
    let port = store.endpoint.parse::<SocketAddr>().unwrap().port();
    let server = name_server::serve(&[("_etcd-client-blue._tcp.a.test", port)]);
    let name = "--discovery-srv-name=blue";
    assert_eq!(put(server, &[name, "--command-timeout=60s"]), "OK\n");
    assert!(put(server, &[]).starts_with("Error: dns lookup errors: "));
    let refused = put(server, &[name, "--insecure-discovery=false", "--command-timeout=1ms"]);
    assert!(refused.starts_with("ignoring discovered insecure endpoint"), "{refused}");
}
