//! Looks for a valid chain from a certificate to a trusted one, like Go's `Certificate.Verify`.

use std::time::Duration;

use super::{Certificate, KnownSignatures, PrivateKey, Time, Usage, policies};

/// Limits the work that one handshake can cause, as in Go.
const SIGNATURE_CHECKS_MAX: usize = 100;

/// The `String`s are common names.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ChainError {
    #[error("certificate signed by unknown authority")]
    UnknownIssuer,
    #[error("the signature of a certificate does not match the key of its CA")]
    BadSignature,
    #[error("the certificate {0:?} expired on {1}")]
    Expired(String, Time),
    #[error("the certificate {0:?} is valid only from {1}")]
    Premature(String, Time),
    #[error("the certificate {0:?} lacks the extended key usage {1}")]
    Usage(String, &'static str),
    #[error("the certificate {0:?} has the unknown critical extension {1}")]
    Unhandled(String, String),
    #[error(
        "the certificate {0:?} is signed with an insecure or unknown algorithm, such as SHA-1; \
         sign it with SHA-256"
    )]
    Algorithm(String),
    #[error("the key of the CA {0:?} is not supported; {hint}", hint = PrivateKey::SUPPORTED)]
    IssuerKey(String),
    #[error("the certificate {0:?} may not sign others; it needs CA:TRUE and keyCertSign")]
    NotCa(String),
    #[error("the chain is longer than the CA {0:?} allows")]
    TooLong(String),
    #[error("the name constraints of the CA {0:?} do not allow {1:?}")]
    Constrained(String, String),
    #[error("the chain lacks a certificate policy that a CA requires")]
    Policy,
    #[error("the chain has too many possible issuers")]
    TooComplex,
}

/// `intermediates` may be in any order, and may contain unrelated certificates.
pub(crate) fn verify(
    leaf: &Certificate,
    intermediates: &[Certificate],
    trusted: &[Certificate],
    usage: Usage,
    now: Duration,
    known: &KnownSignatures,
) -> Result<(), ChainError> {
    check_alone(leaf, now)?;
    if trusted.iter().any(|root| root.der == leaf.der) {
        return check_whole(&[leaf], usage);
    }
    let checks_left = SIGNATURE_CHECKS_MAX;
    Search { intermediates, trusted, usage, now, known, checks_left }.complete(leaf, &[leaf])
}

struct Search<'a> {
    intermediates: &'a [Certificate],
    trusted: &'a [Certificate],
    usage: Usage,
    now: Duration,
    known: &'a KnownSignatures,
    checks_left: usize,
}

impl<'a> Search<'a> {
    /// Tries each possible issuer of `child`, the last certificate of `chain`.
    fn complete(
        &mut self,
        child: &Certificate,
        chain: &[&'a Certificate],
    ) -> Result<(), ChainError> {
        let roots = self.trusted.iter().map(|root| (root, true));
        let candidates = roots.chain(self.intermediates.iter().map(|other| (other, false)));
        let mut problem = ChainError::UnknownIssuer;
        for (issuer, is_trusted) in candidates.filter(|(one, _)| one.subject == child.issuer) {
            self.checks_left = self.checks_left.checked_sub(1).ok_or(ChainError::TooComplex)?;
            let is_same = |other: &&Certificate| {
                (&other.subject, &other.key_info, &other.extensions.names.encoded)
                    == (&issuer.subject, &issuer.key_info, &issuer.extensions.names.encoded)
            };
            if chain.iter().any(is_same) {
                continue;
            }
            let longer: Vec<&Certificate> = [chain, &[issuer]].concat();
            let checked = check_signature(child, issuer, self.known).and_then(|()| {
                check_alone(issuer, self.now)?;
                check_position(issuer, chain.len() - 1, is_trusted)?;
                match is_trusted {
                    true => check_whole(&longer, self.usage),
                    false => self.complete(issuer, &longer),
                }
            });
            match checked {
                Ok(()) => return Ok(()),
                Err(ChainError::UnknownIssuer) => {}
                // A bad signature may only mean that another CA has the same name.
                Err(found) => {
                    if matches!(problem, ChainError::UnknownIssuer | ChainError::BadSignature) {
                        problem = found;
                    }
                }
            }
        }
        Err(problem)
    }
}

fn name(certificate: &Certificate) -> String {
    certificate.common_name.chars().take(64).collect()
}

fn check_alone(certificate: &Certificate, now: Duration) -> Result<(), ChainError> {
    if let Some(id) = &certificate.unhandled {
        Err(ChainError::Unhandled(name(certificate), id.clone()))
    } else if certificate.is_premature(now) {
        Err(ChainError::Premature(name(certificate), certificate.begin))
    } else if certificate.has_expired(now) {
        Err(ChainError::Expired(name(certificate), certificate.end))
    } else {
        Ok(())
    }
}

fn check_signature(
    child: &Certificate,
    issuer: &Certificate,
    known: &KnownSignatures,
) -> Result<(), ChainError> {
    if (issuer.version == 3 && !issuer.extensions.is_ca) || issuer.extensions.lacks_key_cert_sign {
        return Err(ChainError::NotCa(name(issuer)));
    }
    if !issuer.key.is_usable() {
        return Err(ChainError::IssuerKey(name(issuer)));
    }
    let scheme = child.scheme.ok_or_else(|| ChainError::Algorithm(name(child)))?;
    // The signed parts contain the issuer's key and the child's scheme. The parser refuses a different outer scheme.
    let inputs = [&issuer.signed[..], &child.signed, &child.signature];
    match known.verifies(inputs, || issuer.key.verifies(scheme, &child.signed, &child.signature)) {
        true => Ok(()),
        false => Err(ChainError::BadSignature),
    }
}

/// `below` counts the intermediate certificates between `issuer` and the leaf.
fn check_position(issuer: &Certificate, below: usize, is_trusted: bool) -> Result<(), ChainError> {
    // A version 1 certificate cannot say that it is a CA, so only the operator can make it one.
    if !issuer.extensions.is_ca && !is_trusted {
        return Err(ChainError::NotCa(name(issuer)));
    }
    match issuer.extensions.intermediates_max.is_some_and(|max| below as u64 > max) {
        true => Err(ChainError::TooLong(name(issuer))),
        false => Ok(()),
    }
}

fn check_whole(chain: &[&Certificate], usage: Usage) -> Result<(), ChainError> {
    if let Some(unfit) = chain.iter().find(|certificate| !certificate.is_for(usage)) {
        let usage = if usage == Usage::Server { "serverAuth" } else { "clientAuth" };
        return Err(ChainError::Usage(name(unfit), usage));
    }
    for (position, ca) in chain.iter().enumerate() {
        let Some(constraints) = &ca.extensions.constraints else { continue };
        let mut below = chain[..position].iter().map(|below| &below.extensions.names);
        if let Some(refused) = below.find_map(|names| constraints.violation(names)) {
            return Err(ChainError::Constrained(name(ca), refused));
        }
    }
    policies::are_valid(chain).then_some(()).ok_or(ChainError::Policy)
}
