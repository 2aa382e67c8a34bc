//! Tests TLS and Unix sockets (C1).

use std::fmt::Debug;
use std::net::SocketAddr;

use detcd_ctl::failure::Failure;
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use tempfile::TempDir;

use crate::fixture::{Fixture, write};
use crate::pki::{Authority, Issued};
use crate::{discovery, member, name_server};

async fn put(endpoint: &str, flags: &[&str]) -> Result<(), Failure> {
    let line = [&["put", "k", "v", "--command-timeout=3s"], flags].concat();
    member::ctl(endpoint, &line, &mut |_| ()).await
}

fn text<T: Debug>(refused: Result<T, Failure>) -> String {
    refused.unwrap_err().text.unwrap()
}

#[tokio::test]
async fn client_and_server_verify_each_other() {
    let (own, other) = (Authority::new("own"), Authority::new("other"));
    let (folder, server) = (TempDir::new().unwrap(), own.issue("server", &["127.0.0.1"]));
    let secure = Fixture::start_with(|config| {
        config.listen_client_urls = vec!["https://127.0.0.1:0".to_owned()];
        config.client_tls.cert_file = write(&folder, "server.pem", &server.certificate);
        config.client_tls.key_file = write(&folder, "server.key", &server.key);
        config.client_tls.trusted_ca_file = write(&folder, "ca.pem", &own.pem());
        config.client_tls.client_cert_auth = true;
    });
    let (secure, store) = tokio::join!(secure, Fixture::start());
    let address = &secure.endpoint;
    let https = format!("https://{address}");
    let Issued { certificate: cert, key } = own.issue("client", &[]);
    // A hand-edited PEM file may have a byte-order mark, a comment and CRLF line endings.
    let ca = format!("\u{feff}The CA of this test\r\n{}", own.pem().replace('\n', "\r\n"));
    let (ca, cert) = (store.file("ca.pem", &ca), store.file("cert.pem", &cert));
    let key = store.file("key.pem", &key);
    let all = ["--cacert", &ca, "--cert", &cert, "--key", &key];
    put(&https, &[&all[..], &["--command-timeout=60s"]].concat()).await.unwrap();
    put(address, &all).await.unwrap();
    let trusting = ["--insecure-skip-tls-verify", "--cert", &cert, "--key", &key];
    put(&https, &trusting).await.unwrap();

    let other = store.file("other.pem", &other.pem());
    let unknown = text(put(&https, &["--cacert", &other, "--cert", &cert, "--key", &key]).await);
    assert!(unknown.contains("--cacert names the file"), "{unknown}");
    let name = https.replace("127.0.0.1", "localhost");
    let wrong_name = text(put(&name, &all).await);
    assert!(wrong_name.contains("not valid for name"), "{wrong_name}");
    put(&https, &["--cacert", &ca]).await.unwrap_err();
    let plain = text(put(&format!("https://{}", store.endpoint), &all).await);
    assert!(plain.contains("the server may not use TLS"), "{plain}");
}

/// Each command fails before it connects, so the test needs no server.
#[tokio::test]
async fn errors_name_the_unusable_tls_file() {
    let (folder, authority) = (TempDir::new().unwrap(), Authority::new("ca"));
    let [own, other] = ["own", "other"].map(|name| authority.issue(name, &[]));
    let cert = write(&folder, "cert.pem", &own.certificate);
    let key = write(&folder, "key.pem", &own.key);
    let other = write(&folder, "other.pem", &other.key);
    let locked =
        "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAAAA\n-----END ENCRYPTED PRIVATE KEY-----\n";
    let locked = write(&folder, "locked.pem", locked);
    let missing = folder.path().join("missing.pem");
    let missing = missing.to_str().unwrap();
    for (flags, problem) in [
        (&["--cacert", missing][..], "missing.pem: No such file"),
        (&["--cacert", &key], "key.pem: the file has no certificate in PEM format"),
        (&["--cert", &cert], "a client certificate needs both --cert and --key"),
        (&["--cert", &cert, "--key", &cert], "cert.pem: the file has no usable private key"),
        (&["--cert", &cert, "--key", &locked], "locked.pem: the key is encrypted"),
        (&["--cert", &cert, "--key", &other], "do not belong together"),
        (&["--cert="], "empty string is passed to --cert option"),
    ] {
        let refused = text(put("unused", flags).await);
        assert!(refused.contains(problem), "{refused}");
    }
}

#[tokio::test]
async fn an_endpoint_may_be_a_socket_file() {
    let folder = TempDir::new().unwrap();
    let url = format!("unix://{}", folder.path().join("member.sock").display());
    let _store = Fixture::start_with(|config| config.listen_client_urls = vec![url.clone()]).await;
    put(&url, &[]).await.unwrap();
}

/// Creates a self-signed certificate with the CA flag set, as `openssl req -x509` does.
fn self_signed(name: &str) -> (String, String) {
    let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

/// Starts a member with a self-signed certificate for `name`. Returns the member and the certificate's path.
async fn self_signed_member(folder: &TempDir, name: &str) -> (Fixture, String) {
    let (cert, key) = self_signed(name);
    let cert = write(folder, "cert.pem", &cert);
    let store = Fixture::start_with(|config| {
        config.listen_client_urls = vec!["https://127.0.0.1:0".to_owned()];
        config.client_tls.cert_file.clone_from(&cert);
        config.client_tls.key_file = write(folder, "key.pem", &key);
    });
    (store.await, cert)
}

#[tokio::test]
async fn a_self_signed_server_is_trusted_if_cacert_has_its_certificate() {
    let folder = TempDir::new().unwrap();
    let (store, cert) = self_signed_member(&folder, "127.0.0.1").await;
    let address = &store.endpoint;
    put(address, &["--cacert", &cert, "--command-timeout=60s"]).await.unwrap();
    let other = store.file("other.pem", &self_signed("127.0.0.1").0);
    assert!(text(put(address, &["--cacert", &other]).await).contains("invalid peer certificate"));
}

#[tokio::test(flavor = "multi_thread")]
async fn secure_discovery_expects_the_domain_in_the_certificate() {
    let folder = TempDir::new().unwrap();
    let (store, cert) = self_signed_member(&folder, "a.test").await;
    let port = store.endpoint.parse::<SocketAddr>().unwrap().port();
    let server = name_server::serve(&[("_etcd-client-ssl._tcp.a.test", port)]);
    let flags = ["--cacert", &cert, "--insecure-discovery=false", "--command-timeout=60s"];
    assert!(discovery::put(server, &flags).starts_with("OK\n"));
    assert!(discovery::put(server, &flags[..2]).contains("not valid for name"));
}
