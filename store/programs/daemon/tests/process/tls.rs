//! Tests TLS with real processes, sockets and files.

use std::cell::Cell;
use std::fs;
use std::process::Command;
use std::sync::Arc;

use detcd_api::Client;
use detcd_api::etcdserverpb::{AuthUserAddRequest, RangeRequest};
use detcd_node::config::{Config, TlsOptions, Url};
use detcd_node::grpc::{self, Channel};
use detcd_node::runtime::tokio::{DirectoryDisk, TcpNetwork, TokioRuntime};
use detcd_node::runtime::{Connection, Network as _};
use detcd_node::tls::{Credentials, Dialer};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::connections::{KEEP_ALIVE, refused_with};
use super::daemon::{Cluster, Member, Scratch, eventually};
use super::data_dir::after_etcd;
use super::discovery::discovering;
use super::pki::{Authority, Issued, expired};
use super::reload::{REFUSED, RELOADED, configure, reload};
use super::{BINARY, connections};

/// A directory with certificates, and a client that uses them.
struct Pki {
    ca: Authority,
    scratch: Scratch,
    disk: Arc<DirectoryDisk>,
}

impl Pki {
    fn new() -> Self {
        let (ca, scratch) = (Authority::new("ca"), Scratch::new());
        fs::write(scratch.path().join("ca.crt"), ca.pem()).unwrap();
        let disk = Arc::new(DirectoryDisk::open(&scratch.path().join("client")).unwrap());
        let pki = Self { ca, scratch, disk };
        pki.write("server", &pki.ca.issue("server", &["127.0.0.1"]));
        pki
    }

    fn path(&self, name: &str) -> String {
        self.scratch.path().join(name).to_string_lossy().into_owned()
    }

    fn write(&self, name: &str, issued: &Issued) {
        fs::write(self.path(&format!("{name}.crt")), &issued.certificate).unwrap();
        fs::write(self.path(&format!("{name}.key")), &issued.key).unwrap();
    }

    /// Server TLS flags that require client certificates. `prefix` is `--` or `--peer-`.
    fn flags(&self, prefix: &str) -> Vec<String> {
        let file = |flag: &str, name: &str| format!("{prefix}{flag}={}", self.path(name));
        vec![
            file("cert-file", "server.crt"),
            file("key-file", "server.key"),
            file("trusted-ca-file", "ca.crt"),
            format!("{prefix}client-cert-auth"),
        ]
    }

    /// Connects with `issued` as the client certificate.
    async fn connect(&self, member: &Member, issued: &Issued) -> Result<Client<Channel>, String> {
        self.write("client", issued);
        let options = TlsOptions {
            cert_file: self.path("client.crt"),
            key_file: self.path("client.key"),
            trusted_ca_file: self.path("ca.crt"),
            ..TlsOptions::default()
        };
        connect(self, member, &options).await
    }

    async fn until_served(&self, member: &Member, options: &TlsOptions) -> Client<Channel> {
        let serves = async || connect(self, member, options).await.ok();
        eventually("the member serves", serves).await
    }

    /// Plans a cluster with mutual TLS for peers and clients.
    fn cluster(&self, size: usize) -> Cluster {
        let mut cluster = Cluster::plan(BINARY.as_ref(), size);
        for member in &mut cluster.members {
            member.scheme = "https";
            for flag in &mut member.flags {
                *flag = flag.replace("=http://", "=https://");
            }
            member.flags.extend([self.flags("--"), self.flags("--peer-")].concat());
        }
        cluster
    }

    /// Waits until the member serves.
    async fn connected(&self, member: &Member, issued: &Issued) -> Client<Channel> {
        eventually("the member serves", async || self.connect(member, issued).await.ok()).await
    }
}

async fn dial(pki: &Pki, member: &Member, options: &TlsOptions) -> Result<Connection, String> {
    let credentials = Credentials::new(pki.disk.clone(), &Config::default(), options);
    let dialer = Dialer::new(Arc::new(TcpNetwork), credentials);
    let url = Url::parse(&member.client_url()).unwrap();
    dialer.connect::<TokioRuntime>(&url).await.map_err(|error| error.to_string())
}

/// Connects and reads a key, because a rejected client certificate causes an error only at the
/// first request.
async fn connect(
    pki: &Pki,
    member: &Member,
    options: &TlsOptions,
) -> Result<Client<Channel>, String> {
    let stream = dial(pki, member, options).await?;
    let channel = grpc::connect_over::<TokioRuntime>(stream, &member.address(), KEEP_ALIVE).await;
    let channel = channel.map_err(|error| error.to_string())?;
    let client = Client::new(channel, member.client_url().parse().unwrap());
    let read = RangeRequest::key("k");
    match client.kv().range(read).await {
        Err(status) if status.code() != tonic::Code::PermissionDenied => Err(status.to_string()),
        _ => Ok(client),
    }
}

async fn put(client: &Client<Channel>) -> Result<(), String> {
    connections::put(client, "k", "v").await
}

fn member(flags: &[impl AsRef<str>]) -> Member {
    let mut member = Member::alone(BINARY.as_ref());
    member.scheme = "https";
    member.flags = vec![format!("--initial-cluster=alone={}", member.peer_url())];
    member.with(flags)
}

#[tokio::test]
async fn the_name_in_a_certificate_is_the_user() {
    // With `--client-cert-auth`, a client acts as the user in its certificate's common name (S5, F59, F60, G82).
    let pki = Pki::new();
    let member = member(&pki.flags("--")).with(&["--peer-auto-tls"]);
    member.start();
    let root = pki.connected(&member, &pki.ca.issue("root", &[])).await;
    for invalid in
        [pki.ca.issue_with("root", &[], expired), Authority::new("ca").issue("root", &[])]
    {
        pki.connect(&member, &invalid).await.expect_err("the certificate is invalid");
    }

    root.auth().user_add(AuthUserAddRequest::new("alice", "secret")).await.unwrap();
    connections::enable_auth(&root).await;
    assert_eq!(put(&root).await, Ok(()));
    for name in ["alice", "nobody"] {
        let client = pki.connect(&member, &pki.ca.issue(name, &[])).await.unwrap();
        assert_eq!(put(&client).await, Err("etcdserver: permission denied".to_owned()), "{name}");
    }
}

#[tokio::test]
async fn members_form_a_cluster_over_tls() {
    // Three members use mutual TLS for both peer and client connections (F68, F69, F72, F73, K31, U21).
    let pki = Pki::new();
    let cluster = pki.cluster(3);
    cluster.members.iter().for_each(Member::start);
    let issued = pki.ca.issue("client", &[]);
    for member in &cluster.members {
        let client = pki.connected(member, &issued).await;
        eventually("a write", async || put(&client).await.ok()).await;
    }
    // After the certificate that all members share is replaced, a restarted member must still reconnect to its peers.
    pki.write("server", &pki.ca.issue("renewed", &["127.0.0.1"]));
    cluster.members[0].kill();
    cluster.members[0].start();
    let client = pki.connected(&cluster.members[0], &issued).await;
    eventually("a write", async || put(&client).await.ok()).await;
}

#[tokio::test]
async fn members_create_their_certificates() {
    // `--auto-tls` and `--peer-auto-tls` generate certificates once, and a restart reuses them (F67, F76, F79, K32).
    let pki = Pki::new();
    let member = member(&["--auto-tls", "--peer-auto-tls", "--self-signed-cert-validity=2"]);
    let fixtures = member.data_dir.join("fixtures");
    let files = ["client/cert.pem", "client/key.pem", "peer/cert.pem", "peer/key.pem"];
    let read = || files.map(|file| fs::read_to_string(fixtures.join(file)).unwrap());
    let mut created = None;
    for _ in 0..2 {
        member.start();
        assert_eq!(put(&pki.until_served(&member, &blind()).await).await, Ok(()));
        member.kill();
        assert_eq!(*created.get_or_insert_with(read), read(), "a restart keeps the files");
    }
}

#[tokio::test]
async fn unusable_keys_of_created_certificates_are_replaced() {
    let pki = Pki::new();
    let member = member(&["--auto-tls", "--peer-auto-tls"]);
    let fixtures = member.data_dir.join("fixtures");
    let arguments = ["ecparam", "-name", "secp521r1", "-genkey", "-noout"];
    let created = Command::new("openssl").args(arguments).output().expect("openssl is installed");
    assert!(created.status.success());
    for (kind, key) in [("client", &*created.stdout), ("peer", b"")] {
        fs::create_dir_all(fixtures.join(kind)).unwrap();
        fs::write(fixtures.join(kind).join("cert.pem"), "old").unwrap();
        fs::write(fixtures.join(kind).join("key.pem"), key).unwrap();
    }
    member.start();
    assert_eq!(put(&pki.until_served(&member, &blind()).await).await, Ok(()));
}

#[tokio::test]
async fn certificates_that_etcd_created_stay_in_use() {
    let pki = Pki::new();
    let member = member(&["--auto-tls", "--peer-auto-tls"]);
    let folder = member.data_dir.join("fixtures/client");
    fs::create_dir_all(&folder).unwrap();
    for arguments in [
        "ecparam -name secp521r1 -genkey -noout -out key.pem",
        "req -x509 -key key.pem -subj /O=etcd -addext subjectAltName=IP:127.0.0.1 -out cert.pem",
    ] {
        let status =
            Command::new("openssl").args(arguments.split(' ')).current_dir(&folder).status();
        assert!(status.expect("openssl is installed").success());
    }
    fs::copy(folder.join("cert.pem"), pki.path("pinned.crt")).unwrap();
    member.start();
    let pinned = TlsOptions { trusted_ca_file: pki.path("pinned.crt"), ..TlsOptions::default() };
    pki.until_served(&member, &pinned).await;
}

/// Starts a member whose client port serves both `http` and `https`.
async fn mixed(pki: &Pki, flags: &[&str]) -> Member {
    let member = member(&["--auto-tls", "--peer-auto-tls"]).with(flags);
    let urls = format!("--listen-client-urls=https://{0},http://{0},https://{0}", member.address());
    let member = member.with(&[urls]);
    member.start();
    pki.until_served(&member, &blind()).await;
    member
}

fn blind() -> TlsOptions {
    TlsOptions { auto_tls: true, ..TlsOptions::default() }
}

async fn plain(member: &Member) -> Connection {
    TcpNetwork.connect(&member.address()).await.unwrap()
}

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const PING: u8 = 6;
const GOAWAY: u8 = 7;

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).unwrap();
    [&[0, 0, length, kind, flags, 0, 0, 0, stream], payload].concat()
}

/// Sends `bytes`, and returns the type of the frame that answers or refuses them.
async fn exchange(connection: &mut Connection, bytes: &[u8]) -> u8 {
    connection.write_all(bytes).await.unwrap();
    connection.flush().await.unwrap();
    loop {
        let mut header = [0; 9];
        connection.read_exact(&mut header).await.unwrap();
        let length = usize::from(u16::from_be_bytes([header[1], header[2]]));
        connection.read_exact(&mut vec![0; length]).await.unwrap();
        if [DATA, RST_STREAM, PING, GOAWAY].contains(&header[3]) {
            return header[3];
        }
    }
}

/// A connection's first bytes with a call of `Range`.
fn range(authority: &str, path: &str) -> Vec<u8> {
    let text = |text: &str| [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat();
    let headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", authority),
        ("content-type", "application/grpc"),
    ];
    let block = headers.map(|(name, value)| [vec![0], text(name), text(value)].concat()).concat();
    [PREFACE, &frame(HEADERS, 4, 1, &block), &frame(DATA, 1, 1, b"\0\0\0\0\x03\x0a\x01k")].concat()
}

#[tokio::test]
async fn one_port_serves_any_authority_with_and_without_tls() {
    let pki = Pki::new();
    let member = mixed(&pki, &[]).await;
    for authority in ["127.0.0.1:1", "#initially=[http://127.0.0.1:1]", "/run/etcd.sock", ""] {
        let secured = dial(&pki, &member, &blind()).await.unwrap();
        for mut connection in [plain(&member).await, secured] {
            let answer =
                exchange(&mut connection, &range(authority, "/etcdserverpb.KV/Range")).await;
            assert_eq!(answer, DATA, "{authority:?}");
        }
    }
}

#[tokio::test]
async fn g96_pings_over_tls_are_limited_only_on_a_port_without_http() {
    let pki = Pki::new();
    let answered = async |mut connection: Connection| {
        connection.write_all(PREFACE).await.unwrap();
        let mut count = 0;
        while count < 10 && exchange(&mut connection, &frame(PING, 0, 0, &[0; 8])).await == PING {
            count += 1;
        }
        count
    };
    for (flags, over_tls) in [(&[][..], 10), (&["--listen-client-http-urls=http://127.0.0.1:0"], 3)]
    {
        let member = mixed(&pki, flags).await;
        assert_eq!(answered(plain(&member).await).await, 3);
        assert_eq!(answered(dial(&pki, &member, &blind()).await.unwrap()).await, over_tls);
    }
}

#[tokio::test]
async fn each_cause_of_failed_connections_is_logged_once() {
    let pki = Pki::new();
    let member = mixed(&pki, &[]).await;
    let distrustful = TlsOptions { trusted_ca_file: pki.path("ca.crt"), ..TlsOptions::default() };
    let begin = std::time::Instant::now();
    for _ in 0..20 {
        plain(&member).await.write_all(&[0x16, 3]).await.unwrap();
        dial(&pki, &member, &distrustful).await.err().expect("the CA is another");
        assert_eq!(exchange(&mut plain(&member).await, &range("a", "")).await, RST_STREAM);
        let unknown_index = [PREFACE, &frame(HEADERS, 4, 1, &[0xfe])].concat();
        assert_eq!(exchange(&mut plain(&member).await, &unknown_index).await, GOAWAY);
    }
    for cause in [
        "during the TLS handshake",
        "UnknownCA",
        "reset a stream: PROTOCOL_ERROR",
        "closed the connection: ",
    ] {
        connections::logged(&member, cause, 1).await;
        let count = member.log().matches(cause).count() as u64;
        assert!(count <= 1 + begin.elapsed().as_secs() / 60, "{cause}: {}", member.log());
    }
}

#[tokio::test]
async fn a_member_logs_why_it_cannot_reach_a_peer() {
    let pki = Pki::new();
    let mut cluster = pki.cluster(2);
    for (member, allowed) in cluster.members.iter_mut().zip(["server", "other"]) {
        member.flags.push(format!("--peer-cert-allowed-cn={allowed}"));
        member.start();
    }
    connections::logged(&cluster.members[0], "the server refused the TLS handshake", 1).await;
    connections::logged(&cluster.members[1], "the TLS handshake failed", 1).await;
    connections::logged(&cluster.members[1], "refuses this client certificate", 1).await;
}

#[tokio::test]
async fn https_requests_may_use_any_host_name() {
    let pki = Pki::new();
    let member = member(&["--auto-tls", "--peer-auto-tls", "--host-whitelist=member"]);
    member.start();
    let dialed = async || dial(&pki, &member, &blind()).await.ok();
    let mut connection = eventually("the member serves", dialed).await;
    connection.write_all(b"GET /version HTTP/1.1\r\nhost: other.example\r\n\r\n").await.unwrap();
    connection.flush().await.unwrap();
    let mut status = [0; 15];
    connection.read_exact(&mut status).await.unwrap();
    assert_eq!(String::from_utf8_lossy(&status), "HTTP/1.1 200 OK");
}

#[tokio::test]
async fn a_broken_file_is_named_and_nothing_is_created() {
    let pki = Pki::new();
    let member = member(&pki.flags("--")).with(&["--peer-auto-tls"]);
    fs::write(pki.path("server.key"), pki.ca.issue("other", &[]).key).unwrap();
    let expected = format!(
        "{}: the key does not match the certificate in {}; use the key that it was issued for",
        pki.path("server.key"),
        pki.path("server.crt")
    );
    refused_with(&member, &expected).await;
    assert!(!member.data_dir.exists());
}

#[tokio::test]
async fn a_broken_file_is_found_before_the_takeover_from_etcd() {
    let pki = Pki::new();
    let mut member = after_etcd().with(&pki.flags("--")).with(&["--peer-auto-tls"]);
    member.scheme = "https";
    fs::write(pki.path("server.key"), "").unwrap();
    refused_with(&member, "server.key: the file is empty").await;
    for file in ["snap/db", "wal/0000000000000000-0000000000000000.wal"] {
        assert!(member.data_dir.join("member").join(file).exists(), "etcd can start again");
    }
}

#[tokio::test]
async fn a_reload_under_load_changes_the_rules_and_loses_no_request() {
    let pki = Pki::new();
    let settings = |key: &str, allowed: &str| {
        let [certificate, key, ca] = ["server.crt", key, "ca.crt"].map(|name| pki.path(name));
        format!(
            "peer-auto-tls: true\nclient-transport-security:\n  cert-file: {certificate}\n  \
             key-file: {key}\n  trusted-ca-file: {ca}\n  allowed-cn: [{allowed}]\n"
        )
    };
    let mut member = member(&[""; 0]);
    member.flags.push(configure(&member, &settings("server.key", "alice")));
    member.start();
    let [alice, bob] = ["alice", "bob"].map(|name| pki.ca.issue(name, &[]));
    let (client, is_done) = (pki.connected(&member, &alice).await, Cell::new(false));
    let load = async {
        while !is_done.get() {
            put(&client).await.unwrap();
        }
    };
    let reloads = async {
        for (key, allowed) in [("missing.key", "bob"), ("server.key", "")] {
            configure(&member, &settings(key, allowed));
            reload(&member, REFUSED).await;
        }
        pki.connect(&member, &alice).await.unwrap();
        pki.connect(&member, &bob).await.unwrap_err();
        pki.write("server", &pki.ca.issue("renewed", &["127.0.0.1"]));
        configure(&member, &settings("server.key", "bob"));
        reload(&member, RELOADED).await;
        pki.connect(&member, &alice).await.unwrap_err();
        pki.connect(&member, &bob).await.unwrap();
        is_done.set(true);
    };
    tokio::join!(load, reloads);
}

#[tokio::test]
async fn discovery_verifies_the_service_and_presents_a_certificate() {
    let (pki, scratch) = (Pki::new(), Scratch::new());
    let service = member(&pki.flags("--")).with(&pki.flags("--peer-"));
    service.start();
    let client = pki.connected(&service, &pki.ca.issue("client", &[])).await;
    connections::put(&client, "/_etcd/registry/t/_config/size", "2").await.unwrap();
    let [cert, key, ca] = [("cert", "client.crt"), ("key", "client.key"), ("cacert", "ca.crt")]
        .map(|(flag, file)| format!("--discovery-{flag}={}", pki.path(file)));
    let start = |name, flag| discovering(&scratch, name, &service, &[&cert, &key, flag]);
    let without_ca = start("without-ca", "--discovery-insecure-transport=false");
    connections::logged(&without_ca, "invalid peer certificate", 1).await;
    for member in &[start("a", &ca), start("b", "--discovery-insecure-skip-tls-verify")] {
        connections::connected(member).await;
    }
}

#[tokio::test]
async fn members_form_a_cluster_over_unix_sockets_with_separate_client_certificates() {
    let pki = Pki::new();
    let only_for = |usage| {
        pki.ca
            .issue_with("member", &["localhost"], |params| params.extended_key_usages = vec![usage])
    };
    pki.write("server", &only_for(rcgen::ExtendedKeyUsagePurpose::ServerAuth));
    pki.write("client", &only_for(rcgen::ExtendedKeyUsagePurpose::ClientAuth));
    let urls = ["localhost:1", "localhost:2"].map(|name| format!("unixs://{}", pki.path(name)));
    let mut cluster = Cluster::plan(BINARY.as_ref(), 2);
    for (member, url) in cluster.members.iter_mut().zip(&urls) {
        member.flags = pki.flags("--peer-");
        member.flags.extend([
            format!("--peer-client-cert-file={}", pki.path("client.crt")),
            format!("--peer-client-key-file={}", pki.path("client.key")),
            format!("--listen-peer-urls={url}"),
            format!("--initial-advertise-peer-urls={url}"),
            format!("--initial-cluster=infra1={},infra2={}", urls[0], urls[1]),
        ]);
        member.start();
    }
    for member in &cluster.members {
        connections::connected(member).await;
    }
}
