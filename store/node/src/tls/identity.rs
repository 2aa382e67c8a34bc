//! Reads a certificate with its chain and private key.

use std::sync::Arc;
use std::time::Duration;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SigningKey};

use super::certificate::Certificate;
use super::checks::OLD_VERSION;
use super::file::{File, FileError};

/// Reads a certificate and its key, which may be in the same file.
pub(super) fn read(
    provider: &CryptoProvider,
    (certificates, key): (&File, &File),
    now: Duration,
) -> Result<CertifiedKey, FileError> {
    let signing = signing_key(provider, key)?;
    let mut chain = certificates.objects::<CertificateDer<'static>>("a certificate")?;
    let belongs = |certificate: &CertificateDer<'static>| {
        CertifiedKey::new(vec![certificate.clone()], signing.clone()).keys_match().is_ok()
    };
    let is_old = |certificate: &CertificateDer<'_>| {
        Certificate::parse(certificate).is_some_and(|certificate| !certificate.is_extensible)
    };
    let own = chain.iter().position(belongs).ok_or_else(|| {
        if chain.iter().any(is_old) {
            return certificates.error(OLD_VERSION);
        }
        key.error(format!(
            "the key does not match the certificate in {}; use the key that it was issued for",
            certificates.path()
        ))
    })?;
    let own = chain.remove(own);
    let parsed = Certificate::parse(&own);
    let parsed = parsed.ok_or_else(|| certificates.error("the certificate is malformed"))?;
    if parsed.end.since_epoch() < now {
        tracing::warn!("{}: the certificate expired on {}", certificates.path(), parsed.end);
    } else if parsed.begin.since_epoch() > now {
        tracing::warn!(
            "{}: the certificate is valid only from {}",
            certificates.path(),
            parsed.begin
        );
    }
    Ok(CertifiedKey::new(ordered(own, chain), signing))
}

pub(super) fn common_name(identity: &CertifiedKey) -> Option<&str> {
    Certificate::parse(identity.cert.first()?)?.common_name().filter(|name| !name.is_empty())
}

/// Orders the chain leaf first, each certificate followed by its issuer. Unrelated certificates come last.
fn ordered(
    own: CertificateDer<'static>,
    mut others: Vec<CertificateDer<'static>>,
) -> Vec<CertificateDer<'static>> {
    let mut chain = vec![own];
    loop {
        let next = chain.last().and_then(|last| {
            let issuer = Certificate::parse(last)?.issuer;
            let is_issuer = |other: &CertificateDer<'_>| {
                Certificate::parse(other).is_some_and(|other| other.subject == issuer)
            };
            others.iter().position(is_issuer)
        });
        match next {
            Some(next) => chain.push(others.remove(next)),
            None => break,
        }
    }
    chain.extend(others);
    chain
}

fn signing_key(provider: &CryptoProvider, file: &File) -> Result<Arc<dyn SigningKey>, FileError> {
    let text = file.text();
    if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(file.error(
            "the key is encrypted; save it without a passphrase: `openssl pkey -in FILE -out NEW`",
        ));
    }
    let key = file.objects::<PrivateKeyDer<'static>>("a private key")?.remove(0);
    provider.key_provider.load_private_key(key).map_err(|error| {
        file.error(format!(
            "the key cannot be used: {error}; use RSA with at least 2048 bits, ECDSA with P-256 or P-384, \
             or Ed25519"
        ))
    })
}
