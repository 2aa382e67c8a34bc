//! Reads a certificate with its chain and private key.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

use super::file::{File, FileError};
use super::signatures::Key;
use crate::x509::{Certificate, PrivateKey};

/// Reads a certificate and its key, which may be in the same file.
pub(super) fn read(
    (certificates, key): (&File, &File),
    now: Duration,
) -> Result<CertifiedKey, FileError> {
    let private = private_key(key)?;
    private.warn_if_timing_leaks(key.path());
    let chain = certificates.objects::<CertificateDer<'static>>("a certificate")?;
    let (own, identity) = paired(chain, private).map_err(|problem| match problem {
        PairError::Mismatch => key.error(format!(
            "the key does not match the certificate in {}; use the key that it was issued for",
            certificates.path()
        )),
        other => certificates.error(other.to_string()),
    })?;
    if own.has_expired(now) {
        tracing::warn!("{}: the certificate expired on {}", certificates.path(), own.end);
    } else if own.is_premature(now) {
        tracing::warn!("{}: the certificate is valid only from {}", certificates.path(), own.begin);
    }
    Ok(identity)
}

/// Why a key and a chain of certificates cannot be used together.
#[derive(Debug, thiserror::Error)]
pub enum PairError {
    #[error("the key cannot be used; {}", PrivateKey::SUPPORTED)]
    Key,
    #[error("the key does not match the certificate")]
    Mismatch,
    #[error("{0}")]
    Certificate(String),
}

/// Pairs a key with its certificate as a member does, for client programs that load the files themselves.
pub fn certified_key(
    chain: Vec<CertificateDer<'static>>,
    key: &PrivateKeyDer<'_>,
) -> Result<CertifiedKey, PairError> {
    let key = PrivateKey::parse(key.secret_der()).ok_or(PairError::Key)?;
    paired(chain, key).map(|(_, identity)| identity)
}

fn paired(
    mut chain: Vec<CertificateDer<'static>>,
    key: PrivateKey,
) -> Result<(Certificate, CertifiedKey), PairError> {
    let mut problem = PairError::Mismatch;
    for position in 0..chain.len() {
        match Certificate::parse(&chain[position]) {
            Ok(own) if own.key == *key.public() => {
                let chain = ordered(chain.remove(position), chain);
                return Ok((own, CertifiedKey::new(chain, Arc::new(Key(Arc::new(key))))));
            }
            Ok(_) => {}
            Err(malformed) => problem = PairError::Certificate(malformed.to_string()),
        }
    }
    Err(problem)
}

pub(super) fn common_name(identity: &CertifiedKey) -> Option<String> {
    Some(Certificate::parse(identity.cert.first()?).ok()?.common_name)
        .filter(|name| !name.is_empty())
}

/// Orders the chain leaf first, each certificate followed by its issuer. Unrelated certificates come last.
fn ordered(
    own: CertificateDer<'static>,
    mut others: Vec<CertificateDer<'static>>,
) -> Vec<CertificateDer<'static>> {
    let mut chain = vec![own];
    loop {
        let next = chain.last().and_then(|last| {
            let issuer = Certificate::parse(last).ok()?.issuer;
            let is_issuer = |other: &CertificateDer<'_>| {
                Certificate::parse(other).is_ok_and(|other| other.subject == issuer)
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

fn private_key(file: &File) -> Result<PrivateKey, FileError> {
    let text = file.text();
    if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(file.error(
            "the key is encrypted; save it without a passphrase: `openssl pkey -in FILE -out NEW`",
        ));
    }
    let key = file.objects::<PrivateKeyDer<'static>>("a private key")?.remove(0);
    PrivateKey::parse(key.secret_der()).ok_or_else(|| file.error(PairError::Key.to_string()))
}
