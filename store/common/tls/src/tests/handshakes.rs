use detcd_config::TlsVersion;
use rcgen::{CertificateParams, ExtendedKeyUsagePurpose, IsCa, KeyPair};

use super::pki::{Authority, Issued, expired, numbered};
use super::*;

/// A server at 10.0.0.1 with the CA `ca.crt`, which requires client certificates.
struct World {
    ca: Authority,
    files: Arc<Files>,
    config: Config,
    server: TlsOptions,
}

impl World {
    fn new() -> Self {
        let (ca, files) = (Authority::new("ca"), Arc::<Files>::default());
        files.write("ca.crt", ca.pem());
        files.write_pair("server", &ca.issue("server", &["10.0.0.1"]));
        let server = TlsOptions { client_cert_auth: true, ..options("server") };
        Self { ca, files, config: Config::default(), server }
    }

    fn acceptor(&self) -> Acceptor {
        Acceptor::for_clients(credentials(&self.files, &self.config, &self.server))
    }

    /// Connects with this certificate. Returns the user that the server sees.
    async fn connect(&self, issued: &Issued) -> Result<Option<String>, String> {
        self.files.write_pair("client", issued);
        let client = credentials(&self.files, &Config::default(), &options("client"));
        handshake(&self.acceptor(), &client).await.map(|accepted| accepted.user)
    }

    async fn refusal(&self, issued: &Issued) -> String {
        self.connect(issued).await.expect_err("the certificate must be refused")
    }
}

#[tokio::test]
async fn only_certificates_of_the_ca_are_accepted_and_name_the_user() {
    // A valid certificate identifies its user. A missing, expired or server-only certificate is refused, and so is one
    // from another CA (F63, F66, K30).
    let world = World::new();
    let alice = world.ca.issue("alice", &[]);
    assert_eq!(world.connect(&alice).await, Ok(Some("alice".to_owned())));

    let other = Authority::new("ca").issue("alice", &[]);
    let error = world.refusal(&other).await;
    assert!(error.contains("server: invalid peer certificate"), "{error}");
    let error = world.refusal(&world.ca.issue_with("alice", &[], expired)).await;
    assert!(error.contains("expired"), "{error}");
    let for_servers = only_for(ExtendedKeyUsagePurpose::ServerAuth);
    world.refusal(&world.ca.issue_with("alice", &[], for_servers)).await;

    let without = TlsOptions { trusted_ca_file: "ca.crt".to_owned(), ..TlsOptions::default() };
    let without = credentials(&world.files, &world.config, &without);
    let error = handshake(&world.acceptor(), &without).await.err().unwrap();
    assert!(error.contains("server: peer sent no certificates"), "{error}");
}

#[tokio::test]
async fn a_certificate_names_no_user_without_client_cert_auth() {
    let mut world = World::new();
    world.server.client_cert_auth = false;
    let alice = world.ca.issue("alice", &[]);
    assert_eq!(world.connect(&alice).await, Ok(Some(String::new())));
    world.refusal(&Authority::new("ca").issue("alice", &[])).await;
}

#[tokio::test]
async fn revoked_certificates_are_refused_as_soon_as_the_list_says_so() {
    // A changed revocation list applies to the next handshake, even while the server's key file is invalid (F64, K33).
    let mut world = World::new();
    world.server.crl_file = "crl.der".to_owned();
    world.files.write("crl.der", world.ca.revoke(7));
    let seven = world.ca.issue_with("seven", &[], numbered(7));
    let eight = world.ca.issue_with("eight", &[], numbered(8));
    let error = world.refusal(&seven).await;
    assert!(error.contains("Revoked") || error.contains("revoked"), "{error}");
    assert_eq!(world.connect(&eight).await, Ok(Some("eight".to_owned())));

    let acceptor = world.acceptor();
    let client = credentials(&world.files, &world.config, &options("client"));
    assert!(handshake(&acceptor, &client).await.is_ok());
    let key = world.files.read_outside("server.key").unwrap();
    world.files.write("server.key", "");
    assert!(handshake(&acceptor, &client).await.is_ok(), "the previous key stays in use");
    world.files.write("crl.der", world.ca.revoke(8));
    assert!(handshake(&acceptor, &client).await.is_err(), "revoked despite a bad key file");
    world.files.write("server.key", key);
    assert!(handshake(&acceptor, &client).await.is_err());
    world.files.write("crl.der", world.ca.revoke(7));
    assert!(handshake(&acceptor, &client).await.is_ok());
}

#[tokio::test]
async fn names_can_be_restricted() {
    // With `allowed_cn` or `allowed_hostname` set, the server accepts only certificates with a listed name (F65, F74,
    // F75).
    let mut world = World::new();
    world.server.allowed_cn = vec!["alice".to_owned(), "bob".to_owned()];
    assert!(world.connect(&world.ca.issue("bob", &[])).await.is_ok());
    let error = world.refusal(&world.ca.issue("eve", &["bob"])).await;
    assert!(error.contains("client certificate authentication failed"), "{error}");

    world.server.allowed_cn.clear();
    world.server.allowed_hostname = vec!["a.host.example".to_owned(), "10.0.0.7".to_owned()];
    for hosts in [&["a.host.example"][..], &["*.host.example"], &["10.0.0.7"]] {
        assert!(world.connect(&world.ca.issue("eve", hosts)).await.is_ok(), "{hosts:?}");
    }
    for hosts in [&[][..], &["b.host.example"], &["10.0.0.8"]] {
        world.refusal(&world.ca.issue("a.host.example", hosts)).await;
    }
}

#[tokio::test]
async fn clients_refuse_a_server_with_another_name() {
    // The client dials 10.0.0.1. It must refuse a certificate that has this address only as its common name, and not as
    // a subject alternative name (F73, K31).
    let world = World::new();
    let client = world.ca.issue("client", &[]);
    for hosts in [&["10.0.0.9"][..], &["a.example"], &[]] {
        world.files.write_pair("server", &world.ca.issue("10.0.0.1", hosts));
        let error = world.refusal(&client).await;
        assert!(error.contains("client: connecting to https://10.0.0.1:1:"), "{error}");
    }
}

#[tokio::test]
async fn the_address_of_a_peer_must_be_in_its_certificate() {
    // The peer connects from 10.0.0.2. A certificate that lists only another address is refused, unless the check is
    // switched off (F78, K31).
    let mut world = World::new();
    for (hosts, skips, is_accepted) in [
        (&[][..], false, true),
        (&["10.0.0.2"], false, true),
        (&["10.0.0.3"], false, false),
        (&["10.0.0.3"], true, true),
    ] {
        world.server.skip_client_san_verification = skips;
        world.files.write_pair("client", &world.ca.issue("client", hosts));
        let server = credentials(&world.files, &world.config, &world.server);
        let server = Acceptor::for_peers(server, Arc::new(Wire(Mutex::default())));
        let client = credentials(&world.files, &world.config, &options("client"));
        let accepted = handshake(&server, &client).await;
        assert_eq!(accepted.is_ok(), is_accepted, "{hosts:?} {:?}", accepted.err());
    }
}

#[tokio::test]
async fn a_certificate_that_signed_itself_works_if_it_is_trusted() {
    let world = World::new();
    let own = |is_ca| {
        let mut params = CertificateParams::new(["10.0.0.1".to_owned()]).unwrap();
        params.is_ca = is_ca;
        let key = KeyPair::generate().unwrap();
        let certificate = params.self_signed(&key).unwrap().pem();
        Issued { certificate, key: key.serialize_pem() }
    };
    for is_ca in [IsCa::NoCa, IsCa::Ca(rcgen::BasicConstraints::Unconstrained)] {
        let (own, other) = (own(is_ca), own(is_ca));
        world.files.write("ca.crt", own.certificate.as_str());
        world.files.write_pair("server", &own);
        assert!(world.connect(&own).await.is_ok());
        world.refusal(&other).await;
    }
}

#[tokio::test]
async fn an_unusable_ca_of_the_operating_system_is_skipped() {
    let world = World::new();
    let unusable = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n".to_owned();
    world.files.write("/etc/ssl/certs/ca-certificates.crt", unusable + &world.ca.pem());
    world.files.write_pair("client", &world.ca.issue("client", &[]));
    let options = TlsOptions { trusted_ca_file: String::new(), ..options("client") };
    let client = credentials(&world.files, &world.config, &options);
    assert!(handshake(&world.acceptor(), &client).await.is_ok());
}

#[tokio::test]
async fn versions_and_cipher_suites_are_limited() {
    // A handshake succeeds only if both sides allow a common TLS version and cipher suite (F80 to F82).
    let mut world = World::new();
    world.config.tls_min_version = TlsVersion::V1_3;
    let client = world.ca.issue("client", &[]);
    assert!(world.connect(&client).await.is_ok());
    let old = Config { tls_max_version: TlsVersion::V1_2, ..Config::default() };
    let dialing = |config: &Config| credentials(&world.files, config, &options("client"));
    assert!(handshake(&world.acceptor(), &dialing(&old)).await.is_err());

    world.config = old.clone();
    world.config.cipher_suites = vec!["TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384".to_owned()];
    assert!(handshake(&world.acceptor(), &dialing(&old)).await.is_ok());
    let mut unlike = old;
    unlike.cipher_suites = vec!["TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305".to_owned()];
    assert!(handshake(&world.acceptor(), &dialing(&unlike)).await.is_err());
}

#[tokio::test]
async fn files_are_replaced_together_or_not_at_all() {
    // The server keeps its old certificates while a rotation is incomplete. It switches when certificate, key and CA
    // file are all valid (K34).
    let world = World::new();
    let acceptor = world.acceptor();
    let client = world.ca.issue("client", &[]);
    world.files.write_pair("client", &client);
    let old = credentials(&world.files, &world.config, &options("client"));
    assert!(handshake(&acceptor, &old).await.is_ok());

    let new_ca = Authority::new("new ca");
    let server = new_ca.issue("server", &["10.0.0.1"]);
    let previous = world.files.read_outside("server.crt").unwrap();
    world.files.write("server.crt", server.certificate.as_str());
    assert!(handshake(&acceptor, &old).await.is_ok(), "the key does not match yet");
    world.files.write("server.crt", previous);
    world.files.write("ca.crt", "");
    assert!(handshake(&acceptor, &old).await.is_ok(), "an empty CA file changes nothing");

    world.files.write_pair("server", &server);
    world.files.write("ca.crt", new_ca.pem());
    world.files.write_pair("client", &new_ca.issue("client", &[]));
    assert!(handshake(&acceptor, &old).await.is_ok(), "both sides use the new files");
    world.files.write_pair("client", &client);
    assert!(handshake(&acceptor, &old).await.is_err(), "the old CA is no longer trusted");
}

#[tokio::test]
async fn without_a_ca_file_clients_need_a_ca_of_the_system() {
    let (mut world, system) = (World::new(), Authority::new("system"));
    world.server.trusted_ca_file.clear();
    let alice = system.issue("alice", &[]);
    world.refusal(&alice).await;
    world.files.write("/etc/ssl/cert.pem", system.pem());
    assert_eq!(world.connect(&alice).await, Ok(Some("alice".to_owned())));
    world.refusal(&world.ca.issue("alice", &[])).await;
}
