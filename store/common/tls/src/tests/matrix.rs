//! Compares detcd's verdicts on a matrix of certificates with those recorded from etcd.
//!
//! `jepsen-like/clients/go/certificates` generates the matrix and records the verdicts.

use std::collections::BTreeMap;
use std::time::Duration;

use rustls::client::danger::ServerCertVerifier;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, UnixTime};
use rustls::server::NoClientAuth;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};
use serde::Deserialize;

use super::*;
use crate::checks::Checks;
use crate::rehearsal::shake_hands;
use crate::signatures::Key;
use crate::verifier::Verifier;
use crate::x509::{Certificate, PrivateKey};
use crate::{blind_verifier, certified_key};

#[derive(Deserialize)]
struct Matrix {
    keys: BTreeMap<String, String>,
    cases: Vec<Case>,
}

#[derive(Deserialize)]
struct Case {
    name: String,
    host: String,
    key: String,
    chain: Vec<String>,
    trusted: Vec<String>,
}

fn matrix() -> Matrix {
    serde_json::from_str(include_str!("matrix/certificates.json")).unwrap()
}

fn decoded(base64: &str) -> Vec<u8> {
    base64::Engine::decode(&base64::prelude::BASE64_STANDARD, base64).unwrap()
}

impl Case {
    fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.chain.iter().map(|base64| decoded(base64).into()).collect()
    }

    fn verifier(&self) -> Arc<Verifier> {
        let trusted = self.trusted.iter().map(|ca| Certificate::parse(&decoded(ca)).unwrap());
        Arc::new(Verifier::new(trusted.collect(), Checks::default()))
    }
}

/// One side of a handshake: what it presents, and how it judges the other side.
type Side<'a, V> = (&'a CertifiedKey, Arc<V>);

fn succeeds(
    client: Side<'_, dyn ServerCertVerifier>,
    server: Side<'_, dyn ClientCertVerifier>,
    version: &'static SupportedProtocolVersion,
    host: &str,
) -> bool {
    let provider = Arc::new(default_provider());
    let resolver = |own: &CertifiedKey| Arc::new(SingleCertAndKey::from(own.clone()));
    let client = ClientConfig::builder_with_provider(provider.clone())
        .with_protocol_versions(&[version])
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(client.1)
        .with_client_cert_resolver(resolver(client.0));
    let server = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[version])
        .unwrap()
        .with_client_cert_verifier(server.1)
        .with_cert_resolver(resolver(server.0));
    shake_hands(Arc::new(client), &Arc::new(server), host).is_ok()
}

#[test]
fn k30_certificates_get_the_same_verdict_as_in_etcd() {
    let Matrix { keys, cases } = matrix();
    let secret = |case: &Case| decoded(&keys[&case.key]);
    let load =
        |case: &Case| certified_key(case.chain(), &PrivatePkcs8KeyDer::from(secret(case)).into());
    let plain = load(cases.iter().find(|case| case.name == "plain").unwrap()).unwrap();
    let recorded: Vec<&str> = include_str!("matrix/etcd-3.7.4.txt").lines().skip(1).collect();
    assert_eq!(recorded.len(), cases.len());
    let mut differences = String::new();
    for (case, recorded) in cases.iter().zip(recorded) {
        // The remote side presents its chain unchecked.
        let key = PrivateKey::parse(&secret(case));
        let remote = key.map(|key| CertifiedKey::new(case.chain(), Arc::new(Key(Arc::new(key)))));
        let both = |own: &Option<CertifiedKey>,
                    tried: &dyn Fn(&CertifiedKey, _) -> bool|
         -> String {
            let is_accepted = |version| own.as_ref().is_some_and(|own| tried(own, version));
            [&TLS12, &TLS13].map(|version| if is_accepted(version) { "1" } else { "0" }).concat()
        };
        let accepts = both(&remote, &|own, version| {
            succeeds((own, blind_verifier()), (&plain, case.verifier()), version, "server")
        });
        let presents = both(&load(case).ok(), &|own, version| {
            succeeds((&plain, blind_verifier()), (own, Arc::new(NoClientAuth)), version, "server")
        });
        let trusts = both(&remote, &|own, version| {
            succeeds((&plain, case.verifier()), (own, Arc::new(NoClientAuth)), version, &case.host)
        });
        let found = format!("{accepts} {presents} {trusts} {}", case.name);
        if found != recorded {
            differences += &format!("< {recorded}\n> {found}\n");
        }
    }
    assert!(differences == include_str!("matrix/differences.txt"), "\n{differences}");
}

#[test]
fn a_damaged_certificate_is_refused_without_a_panic() {
    let Matrix { cases, .. } = matrix();
    let case = cases.iter().find(|case| case.name == "signed with PSS and SHA-256").unwrap();
    let (verifier, intact) = (case.verifier(), decoded(&case.chain[0]));
    let now = UnixTime::since_unix_epoch(Duration::from_secs(1 << 31));
    let is_accepted = |der: &[u8]| verifier.verify_client_cert(&der.into(), &[], now).is_ok();
    assert!(is_accepted(&intact));
    for position in 0..intact.len() {
        assert!(!is_accepted(&intact[..position]));
        for bit in [0x01, 0x20, 0x80] {
            let mut damaged = intact.clone();
            damaged[position] ^= bit;
            assert!(!is_accepted(&damaged), "byte {position} with bit {bit:#x} flipped");
        }
    }
}

#[test]
fn a_leaf_is_trusted_by_itself_only_if_all_of_its_bytes_are_the_same() {
    let Matrix { cases, .. } = matrix();
    let case = cases.iter().find(|case| case.name == "trusted self-signed leaf").unwrap();
    let now = UnixTime::since_unix_epoch(Duration::from_secs(1 << 31));
    let is_accepted =
        |der: &[u8]| case.verifier().verify_client_cert(&der.into(), &[], now).is_ok();
    let intact = decoded(&case.chain[0]);
    let [0x30, 0x81, length, content @ ..] = &intact[..] else { panic!("a length of one byte") };
    let longer = [&[0x30, 0x81, length + 2], content, &[5, 0]].concat();
    assert!(Certificate::parse(&longer).is_ok());
    assert_eq!([is_accepted(&intact), is_accepted(&longer)], [true, false]);
}
