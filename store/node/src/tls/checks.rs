//! The certificate checks that etcd adds to standard verification: revocation, allowed common names and allowed host
//! names.

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, OtherError};

use super::certificate::Certificate;
use super::revocation::Revoked;

#[derive(Debug, Default)]
pub(super) struct Checks {
    pub(super) revoked: Revoked,
    /// The allowed common names; empty for all.
    pub(super) common_names: Vec<String>,
    /// The allowed host names. If the list is not empty, the certificate must be valid for one of them.
    pub(super) host_names: Vec<ServerName<'static>>,
}

pub(super) const OLD_VERSION: &str = "the certificate has X.509 version 1, but version 3 is needed; create it \
                                      with an extension, such as a subject alternative name";

/// Certificate errors that rustls has no variant for.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("client certificate authentication failed: the common name {0:?} is not allowed")]
    CommonName(String),
    #[error("client certificate authentication failed: the certificate has no allowed host name")]
    HostName,
    #[error("{}", OLD_VERSION)]
    OldVersion,
    #[error("there is no valid CA certificate to verify the certificate with")]
    NoTrust,
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::Other(OtherError(std::sync::Arc::new(refusal)))
    }
}

impl Checks {
    /// Checks the remote side's leaf certificate (`own`) and the rest of its chain (`others`).
    pub(super) fn check(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
    ) -> Result<(), Error> {
        let parsed = Certificate::parse(own).ok_or(CertificateError::BadEncoding)?;
        if self.revoked.contains(parsed.serial) {
            return Err(CertificateError::Revoked.into());
        }
        for other in others {
            let other = Certificate::parse(other).ok_or(CertificateError::BadEncoding)?;
            if self.revoked.contains(other.serial) {
                return Err(CertificateError::Revoked.into());
            }
        }
        let name = parsed.common_name().unwrap_or_default();
        if !self.common_names.is_empty() && !self.common_names.iter().any(|allowed| allowed == name)
        {
            return Err(Refusal::CommonName(name.to_owned()).into());
        }
        if !self.host_names.is_empty() {
            let parsed = ParsedCertificate::try_from(own)?;
            if !self.host_names.iter().any(|name| verify_server_name(&parsed, name).is_ok()) {
                return Err(Refusal::HostName.into());
            }
        }
        Ok(())
    }
}
