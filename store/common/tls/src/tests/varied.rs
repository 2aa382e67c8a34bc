//! Compares detcd with Go's `crypto/x509` on seeded random chains and revocation lists, whose DER is mutated and signed
//! again. `jepsen-like/clients/go/certificates` generates and judges them, so this test needs Go.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::net::IpAddr;
use std::process::{Command, Stdio};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD as BASE64;
use rustls::pki_types::{CertificateDer, UnixTime};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::checks::Checks;
use crate::verifier::Verifier;
use crate::x509::{Certificate, Hash, Scheme, Usage, revoked_serials};

/// The first seed and the number of samples. The variable `CERTIFICATE_SEEDS` replaces them.
const SEEDS: &str = "0 10000";

#[derive(Deserialize)]
struct Sample {
    seed: u64,
    chain: Option<Chain>,
    list: Option<List>,
}

#[derive(Deserialize)]
struct Chain {
    now: u64,
    hosts: Vec<String>,
    presented: Vec<Judged>,
    trusted: Vec<Judged>,
    proof: String,
    /// Whether it is valid for a client, whether it is valid for a server, and whether its key verifies `proof`.
    rights: [bool; 3],
    /// If not empty, why detcd may grant fewer rights.
    stricter: String,
}

#[derive(Deserialize)]
struct Judged {
    der: String,
    /// Null if the certificate is malformed.
    facts: Value,
}

#[derive(Deserialize)]
struct List {
    der: String,
    serials: Option<Vec<String>>,
}

fn facts(certificate: &Certificate, hosts: &[String]) -> Value {
    let names = &certificate.extensions.names;
    let encoded = |address: &IpAddr| match address {
        IpAddr::V4(address) => BASE64.encode(address.octets()),
        IpAddr::V6(address) => BASE64.encode(address.octets()),
    };
    json!({
        "serial": BASE64.encode(&certificate.serial),
        "common_name": certificate.common_name,
        "begin": certificate.begin.timestamp(),
        "end": certificate.end.timestamp(),
        "dns": names.dns,
        "addresses": names.addresses.iter().map(encoded).collect::<Vec<_>>(),
        "hosts": hosts.iter().filter(|host| certificate.is_for_host(host)).collect::<Vec<_>>(),
    })
}

impl Judged {
    fn der(&self) -> CertificateDer<'static> {
        BASE64.decode(&self.der).unwrap().into()
    }
}

impl Chain {
    fn own_rights(&self) -> [bool; 3] {
        let trusted = self.trusted.iter().filter_map(|ca| Certificate::parse(&ca.der()).ok());
        let verifier = Verifier::new(trusted.collect(), Checks::default());
        let presented: Vec<_> = self.presented.iter().map(Judged::der).collect();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(self.now));
        let is_for = |usage| verifier.verify(&presented[0], &presented[1..], usage, now).is_ok();
        let proof = BASE64.decode(&self.proof).unwrap();
        let schemes = [Scheme::Ed25519, Scheme::Ecdsa(Hash::Sha256), Scheme::Pkcs1(Hash::Sha256)];
        let is_proved = Certificate::parse(&presented[0]).is_ok_and(|own| {
            schemes.into_iter().any(|scheme| own.key.verifies(scheme, b"handshake", &proof))
        });
        [is_for(Usage::Client), is_for(Usage::Server), is_proved]
    }

    /// Returns the outcome, or how it differs from Go's.
    fn compare(&self) -> Result<String, String> {
        for judged in self.presented.iter().chain(&self.trusted) {
            let parsed = Certificate::parse(&judged.der());
            let found = parsed.as_ref().map_or(Value::Null, |own| facts(own, &self.hosts));
            if found != judged.facts {
                let Judged { der, facts } = judged;
                return Err(format!("Go reads {facts}, detcd {found} ({:?}): {der}", parsed.err()));
            }
        }
        let (found, expected) = (self.own_rights(), self.rights);
        let has_more = found.iter().zip(expected).any(|(found, expected)| *found && !expected);
        if has_more || (found != expected && self.stricter.is_empty()) {
            return Err(format!("Go grants {expected:?}, detcd {found:?}"));
        }
        Ok(if found != expected {
            format!("stricter: {}", self.stricter)
        } else if self.presented.iter().chain(&self.trusted).any(|one| one.facts.is_null()) {
            "malformed chain".to_owned()
        } else if found[0] || found[1] {
            "accepted chain".to_owned()
        } else {
            "refused chain".to_owned()
        })
    }
}

impl List {
    fn compare(&self) -> Result<String, String> {
        let found = revoked_serials(&BASE64.decode(&self.der).unwrap()).ok();
        let found = found.map(|all| all.iter().map(|serial| BASE64.encode(serial)).collect());
        if found != self.serials {
            return Err(format!("Go revokes {:?}, detcd {found:?}: {}", self.serials, self.der));
        }
        Ok(if found.is_some() { "valid list" } else { "malformed list" }.to_owned())
    }
}

#[test]
fn varied_certificates_get_no_more_rights_than_in_go() {
    #[expect(clippy::disallowed_methods, reason = "a longer run draws other samples")]
    let seeds = std::env::var("CERTIFICATE_SEEDS").unwrap_or_else(|_| SEEDS.to_owned());
    let (first, count) = seeds.split_once(' ').expect("the first seed and a count");
    let package = env!("CARGO_MANIFEST_DIR");
    let mut go = Command::new("go")
        .current_dir(format!("{package}/../../../jepsen-like/clients/go"))
        .args(["run", "./certificates", "vary"])
        .args([&format!("{package}/src/tests/matrix/certificates.json"), first, count])
        .stdout(Stdio::piped())
        .spawn()
        .expect("Go is installed");
    let (mut outcomes, mut differences) = (BTreeMap::<String, usize>::new(), Vec::new());
    for line in BufReader::new(go.stdout.take().unwrap()).lines() {
        let Sample { seed, chain, list } = serde_json::from_str(&line.unwrap()).unwrap();
        match chain.map_or_else(|| list.unwrap().compare(), |chain| chain.compare()) {
            Ok(outcome) => *outcomes.entry(outcome).or_default() += 1,
            Err(difference) => differences.push(format!("seed {seed}: {difference}")),
        }
    }
    assert!(go.wait().unwrap().success(), "the generator failed");
    println!("{outcomes:#?}");
    let shown = differences[..differences.len().min(10)].join("\n");
    assert!(differences.is_empty(), "{} samples differ:\n{shown}", differences.len());
    let count: usize = count.parse().unwrap();
    assert_eq!(outcomes.values().sum::<usize>(), count);
    for outcome in
        ["accepted chain", "refused chain", "malformed chain", "valid list", "malformed list"]
    {
        let found = outcomes.get(outcome).copied().unwrap_or(0);
        assert!(found >= count / 100, "only {found} samples have the outcome {outcome:?}");
    }
}
