//! Reads the CA certificates that a member trusts.

use std::time::Duration;

use rustls::pki_types::CertificateDer;

use super::file::{File, FileError};
use crate::x509::{Certificate, PrivateKey};

/// Reads a CA file. Fails if any certificate in it is malformed, or if none can verify a signature.
pub(super) fn read(file: &File, now: Duration) -> Result<Vec<Certificate>, FileError> {
    let mut trusted = Vec::new();
    for der in file.objects::<CertificateDer<'static>>("a certificate")? {
        let ca = Certificate::parse(&der).map_err(|error| file.error(error.to_string()))?;
        if ca.is_premature(now) || ca.has_expired(now) {
            tracing::warn!(
                "{}: a CA certificate is not trusted, because it is valid only from {} to {}",
                file.path(),
                ca.begin,
                ca.end
            );
        }
        trusted.push(ca);
    }
    if !trusted.iter().any(|ca| ca.key.is_usable()) {
        return Err(file.error(format!("no CA has a supported key; {}", PrivateKey::SUPPORTED)));
    }
    Ok(trusted)
}

/// Reads the operating system's bundle. Like Go, it skips malformed certificates.
pub(super) fn read_system(file: &File) -> Vec<Certificate> {
    let all = file.objects::<CertificateDer<'static>>("a certificate").unwrap_or_else(|problem| {
        tracing::error!("{problem}; no CA of the operating system is trusted");
        Vec::new()
    });
    all.iter().filter_map(|der| Certificate::parse(der).ok()).collect()
}

/// When a certificate expires, as time since the Unix epoch; `None` if it is malformed.
pub fn expiry(der: &[u8]) -> Option<Duration> {
    let seconds = Certificate::parse(der).ok()?.end.timestamp();
    Some(Duration::from_secs(u64::try_from(seconds).unwrap_or(0)))
}
