use detcd_config::TlsVersion;
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};

use super::pki::{Authority, Issued, expired};
use super::*;
use crate::rehearse;

/// Rehearses a member at 10.0.0.1 that trusts `ca` and presents `peer` and `server`. `change` edits its settings.
async fn outcome(
    ca: &Authority,
    [peer, server]: [&Issued; 2],
    has_peers: bool,
    change: impl FnOnce(&mut Config),
) -> Result<Vec<String>, String> {
    let files = Arc::<Files>::default();
    files.write("ca.crt", ca.pem());
    files.write_pair("peer", peer);
    files.write_pair("server", server);
    let urls = |port: u16| vec![format!("https://10.0.0.1:{port}")];
    let mut config = Config {
        listen_client_urls: urls(1),
        listen_peer_urls: urls(2),
        initial_advertise_peer_urls: urls(2),
        client_tls: options("server"),
        peer_tls: options("peer"),
        ..Config::default()
    };
    change(&mut config);
    let disk: Arc<dyn Disk> = files;
    rehearse::<TokioRuntime>(&config, &disk, has_peers).await.map_err(|error| error.to_string())
}

#[tokio::test]
async fn a_peer_certificate_that_nobody_accepts_is_an_error_only_with_peers() {
    let ca = Authority::new("ca");
    let hosts = ["10.0.0.1"];
    let good = ca.issue("m", &hosts);
    for (peer, expected) in [
        (ca.issue_with("m", &hosts, expired), "expired on"),
        (ca.issue_with("m", &hosts, only_for(ServerAuth)), "usage clientAuth"),
        (ca.issue_with("m", &hosts, only_for(ClientAuth)), "usage serverAuth"),
    ] {
        let error = outcome(&ca, [&peer, &good], true, |_| {}).await.unwrap_err();
        assert!(error.starts_with("peer.crt: ") && error.contains(expected), "{error}");
        assert_eq!(outcome(&ca, [&peer, &good], false, |_| {}).await, Ok(Vec::new()));
    }
}

#[tokio::test]
async fn what_may_work_with_other_members_is_only_a_warning() {
    let ca = Authority::new("ca");
    let good = ca.issue("m", &["10.0.0.1"]);
    let foreign = Authority::new("other").issue("m", &["10.0.0.1"]);
    for (peer, allowed, expected) in [
        (&foreign, "m", "UnknownIssuer"),
        (&ca.issue("m", &["10.0.0.2"]), "m", "not valid for name"),
        (&good, "others", "the common name \"m\" is not allowed"),
    ] {
        let allow = |config: &mut Config| config.peer_tls.allowed_cn = vec![allowed.to_owned()];
        let warnings = outcome(&ca, [peer, &good], true, allow).await.unwrap();
        assert!(warnings[0].contains(expected), "{warnings:?}");
    }
}

#[tokio::test]
async fn the_client_port_needs_only_a_possible_handshake() {
    let ca = Authority::new("ca");
    let good = ca.issue("m", &["10.0.0.1"]);
    let public = Authority::new("public").issue_with("m", &["etcd.example"], only_for(ServerAuth));
    assert_eq!(outcome(&ca, [&good, &public], true, |_| {}).await, Ok(Vec::new()));
    let only_rsa = |config: &mut Config| {
        config.tls_max_version = TlsVersion::V1_2;
        config.cipher_suites = vec!["TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256".to_owned()];
        config.listen_peer_urls = vec!["http://10.0.0.1:2".to_owned()];
    };
    let error = outcome(&ca, [&good, &public], false, only_rsa).await.unwrap_err();
    assert!(error.starts_with("server.crt: no handshake is possible"), "{error}");
}
