//! Tests TLS on both sides of the gRPC proxy. A second proxy in front of it acts as the TLS client.

use detcd_node::config::Config;

use crate::daemon::Scratch;
use crate::pki::{Authority, Issued, numbered};
use crate::world::{Member, grpc_proxy, page, start};

#[tokio::test]
async fn both_sides_verify_certificates() {
    let (folder, authority) = (Scratch::new(), Authority::new("ca"));
    let file = |name: &str, content: &[u8]| {
        let path = folder.path().join(name);
        std::fs::write(&path, content).unwrap();
        path.display().to_string()
    };
    let pair = |name, issued: Issued| file(name, (issued.certificate + &issued.key).as_bytes());
    let (ca, crl) = (file("ca", authority.pem().as_bytes()), file("crl", &authority.revoke(7)));
    let other_ca = file("other", Authority::new("other").pem().as_bytes());
    let server = pair("server", authority.issue("root", &["127.0.0.1"]));
    let client = pair("client", authority.issue("", &[]));
    let revoked = pair("revoked", authority.issue_with("", &[], numbered(7)));
    let mut config = Config::default();
    let tls = &mut config.client_tls;
    (tls.cert_file, tls.key_file, tls.trusted_ca_file) =
        (server.clone(), server.clone(), ca.clone());
    let member = Member::with("https", config).await;

    let dial = |ca: &str, pair: &str| format!("--cacert={ca} --cert={pair} --key={pair}");
    let named = start("grpc-proxy", &member.address, &dial(&ca, &server)).await.err().unwrap();
    assert!(named.contains("non empty Common Name (root)"), "{named}");
    let listen = format!(
        " --cert-file={server} --key-file={server} --trusted-ca-file={ca} --client-crl-file={crl}"
    );
    let proxy =
        start("grpc-proxy", &member.address, &(dial(&ca, &client) + &listen)).await.unwrap();
    for (flags, works) in [
        (dial(&ca, &client), true),
        (dial(&other_ca, &client) + " --insecure-skip-tls-verify", true),
        (dial(&other_ca, &client), false),
        (dial(&ca, &revoked), false),
        (dial(&ca, ""), false),
        (String::new(), false),
    ] {
        let (outer, user) = grpc_proxy(&proxy.address, &flags).await;
        assert_eq!(user.put("a", "").await.is_ok(), works, "{flags}");
        assert_eq!(
            page(&outer.address, "/metrics").await.contains("etcd_server_has_leader"),
            works
        );
    }
}
