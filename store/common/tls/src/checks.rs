//! The certificate checks that etcd adds to standard verification: revocation, allowed common names and allowed host
//! names.

use std::fmt::Display;
use std::sync::Arc;

use rustls::{CertificateError, Error, OtherError};

use super::revocation::Revoked;
use crate::x509::{Certificate, ChainError, RSA_BITS};

#[derive(Debug, Default)]
pub(super) struct Checks {
    pub(super) revoked: Revoked,
    /// The allowed common names; empty for all.
    pub(super) common_names: Vec<String>,
    /// The allowed host names. If the list is not empty, the certificate must be valid for one of them.
    pub(super) host_names: Vec<String>,
}

/// Certificate errors that rustls has no variant for.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refusal {
    #[error("client certificate authentication failed: the common name {0:?} is not allowed")]
    CommonName(String),
    #[error("client certificate authentication failed: the certificate has no allowed host name")]
    HostName,
    #[error("{0}")]
    Malformed(String),
    #[error("a certificate has an RSA key with more than {} bits", RSA_BITS.end())]
    LargeKey,
    #[error(transparent)]
    Chain(ChainError),
}

impl Refusal {
    pub(super) fn malformed(problem: impl Display) -> Self {
        Self::Malformed(problem.to_string())
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        // The other side learns the reason only from these variants, which select the TLS alert.
        match refusal {
            Refusal::Chain(ChainError::UnknownIssuer) => CertificateError::UnknownIssuer.into(),
            Refusal::Chain(ChainError::BadSignature) => CertificateError::BadSignature.into(),
            other => Self::Other(OtherError(Arc::new(other))),
        }
    }
}

impl Checks {
    /// Checks the remote side's leaf certificate (`own`) and the rest of its chain (`others`).
    pub(super) fn check(&self, own: &Certificate, others: &[Certificate]) -> Result<(), Error> {
        if others.iter().chain([own]).any(|one| self.revoked.contains(&one.serial)) {
            return Err(CertificateError::Revoked.into());
        }
        if !self.common_names.is_empty() && !self.common_names.contains(&own.common_name) {
            return Err(Refusal::CommonName(own.common_name.clone()).into());
        }
        if !self.host_names.is_empty() && !self.host_names.iter().any(|name| own.is_for_host(name))
        {
            return Err(Refusal::HostName.into());
        }
        Ok(())
    }
}
