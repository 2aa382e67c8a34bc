//! The CA certificates that a member trusts.

use std::sync::Arc;
use std::time::Duration;

use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;

use super::certificate::Certificate;
use super::file::{File, FileError};

/// CA certificates that are valid now.
#[derive(Debug)]
pub(super) struct Trust {
    pub(super) certificates: Vec<CertificateDer<'static>>,
    pub(super) store: Arc<RootCertStore>,
    /// When the next certificate expires or becomes valid. The trust store must then be rebuilt, because webpki does
    /// not check the validity period of CA certificates.
    pub(super) until: Option<Duration>,
}

impl Trust {
    pub(super) fn nobody() -> Self {
        Self { certificates: Vec::new(), store: Arc::new(RootCertStore::empty()), until: None }
    }

    /// Reads a CA file. Fails if any certificate in it is unusable.
    pub(super) fn read(file: &File, now: Duration) -> Result<Self, FileError> {
        Self::collect(file, now, Err)
    }

    /// Reads a CA file and skips unusable certificates, which the operating system's bundle may contain.
    pub(super) fn read_usable(file: &File, now: Duration) -> Self {
        let skip = |problem: FileError| {
            tracing::warn!("{problem}; skipping this certificate");
            Ok(())
        };
        Self::collect(file, now, skip).unwrap_or_else(|problem| {
            tracing::error!("{problem}; no CA of the operating system is trusted");
            Self::nobody()
        })
    }

    /// Builds the trust store. Calls `refused` for each unusable certificate, and fails if it returns an error.
    fn collect(
        file: &File,
        now: Duration,
        refused: impl Fn(FileError) -> Result<(), FileError>,
    ) -> Result<Self, FileError> {
        let (mut trust, mut store) = (Self::nobody(), RootCertStore::empty());
        for certificate in file.objects::<CertificateDer<'static>>("a certificate")? {
            trust.add(&mut store, certificate, file, now).or_else(&refused)?;
        }
        trust.store = Arc::new(store);
        Ok(trust)
    }

    fn add(
        &mut self,
        store: &mut RootCertStore,
        certificate: CertificateDer<'static>,
        file: &File,
        now: Duration,
    ) -> Result<(), FileError> {
        let parsed = Certificate::parse(&certificate);
        let parsed = parsed.ok_or_else(|| file.error("a certificate is malformed"))?;
        let (begin, end) = (parsed.begin.since_epoch(), parsed.end.since_epoch());
        let change = if now < begin { begin } else { end + Duration::from_secs(1) };
        if change > now {
            self.until = Some(self.until.map_or(change, |until| until.min(change)));
        }
        if (begin..=end).contains(&now) {
            let added = store.add(certificate.clone());
            added.map_err(|error| file.error(format!("a certificate cannot be used: {error}")))?;
            self.certificates.push(certificate);
        } else {
            tracing::warn!(
                "{}: a CA certificate is not trusted, because it is valid only from {} to {}",
                file.path(),
                parsed.begin,
                parsed.end
            );
        }
        Ok(())
    }
}
