//! The proxies as processes (C58, C59, S45).

use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};

use crate::daemon::{Cluster, Scratch, eventually, free_port, send};
use crate::{BINARY, http, name_server};
use launcher::Process;

struct Proxy {
    port: u16,
    process: Process,
}

impl Proxy {
    fn command(kind: &str, flags: &str, records: &[(&'static str, u16)]) -> Command {
        let mut command = Command::new(BINARY);
        command.env("DETCD_DNS_SERVER", name_server::serve(records).to_string());
        command.args([kind, "start"]).args(flags.split(' '));
        command
    }

    async fn start(kind: &str, flags: &str, records: &[(&'static str, u16)]) -> Self {
        let (port, mut command) = (free_port(), Self::command(kind, flags, records));
        command.arg(format!("--listen-addr=127.0.0.1:{port}")).stderr(Stdio::null());
        let proxy = Self { port, process: Process::spawn(&mut command).unwrap() };
        http::until_healthy(port).await;
        proxy
    }
}

#[tokio::test]
async fn both_proxies_discover_their_endpoints_and_end_by_sigterm() {
    let cluster = Cluster::start(BINARY.as_ref(), 1);
    let records = [("_etcd-client-blue._tcp.a.test", cluster.members[0].client_port)];
    http::until_healthy(records[0].1).await;
    let flags = "--discovery-srv=a.test --discovery-srv-name=blue --endpoints=invalid";
    for kind in ["gateway", "grpc-proxy"] {
        let refused = Proxy::command(kind, flags, &records).output().unwrap();
        assert_eq!(refused.status.code(), Some(1));
        assert!(String::from_utf8(refused.stderr).unwrap().contains("it has no TLS"));
        let mut proxy =
            Proxy::start(kind, &format!("{flags} --insecure-discovery"), &records).await;
        send("TERM", proxy.process.id());
        assert_eq!(proxy.process.wait().unwrap().signal(), Some(15));
    }
}

#[tokio::test]
async fn the_grpc_proxy_fails_over_from_a_frozen_member() {
    let clusters = [(); 2].map(|()| Cluster::start(BINARY.as_ref(), 1));
    let [first, second] = clusters.each_ref().map(|cluster| &cluster.members[0]);
    http::until_healthy(first.client_port).await;
    let flags = format!("--endpoints={},{}", first.address(), second.address());
    let proxy = Proxy::start("grpc-proxy", &flags, &[]).await;
    send("STOP", first.pid());
    http::until_healthy(proxy.port).await;
}

#[tokio::test]
async fn a_gateway_verifies_the_certificate_that_a_proxy_has_created() {
    let (cluster, folder, port) = (Cluster::start(BINARY.as_ref(), 1), Scratch::new(), free_port());
    let flags =
        format!("--auto-tls --listen-addr=127.0.0.1:{port} --endpoints={}", cluster.addresses()[0]);
    let process = Process::spawn(
        Proxy::command("grpc-proxy", &flags, &[]).current_dir(folder.path()).stderr(Stdio::null()),
    )
    .unwrap();
    let _secure = Proxy { port, process };
    eventually("the proxy listens", async || {
        std::net::TcpStream::connect(("127.0.0.1", port)).ok()
    })
    .await;
    let (own, other) =
        (folder.path().join("default.proxy/fixtures/proxy/cert.pem"), folder.path().join("other"));
    std::fs::write(&other, crate::pki::Authority::new("other").pem()).unwrap();
    // The SRV record points at the gateway's own `--listen-addr`, so both runs fail at startup. The error "is this
    // proxy" proves that the certificate was accepted, because that check comes after verification.
    let flags = format!(
        "--discovery-srv=a.test --endpoints=invalid --listen-addr=127.0.0.1:{port} --trusted-ca-file"
    );
    for (file, text) in [(own, "is this proxy"), (other, "invalid peer certificate")] {
        let ended = Proxy::command("gateway", &flags, &[("_etcd-client-ssl._tcp.a.test", port)])
            .arg(file)
            .output();
        let log = String::from_utf8(ended.unwrap().stderr).unwrap();
        assert!(log.contains(text), "{log}");
    }
}
