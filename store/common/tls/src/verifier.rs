//! Verifies the certificate of the remote client or server.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use detcd_config::TlsVersion;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::checks::{Checks, Refusal};
use super::{server_name, signatures};
use crate::x509::{self, Certificate, KnownSignatures, PublicKey, RSA_BITS, Usage};

#[derive(Debug, Default)]
pub(super) struct Verifier {
    trusted: Vec<Certificate>,
    /// The subjects of `trusted`, which help a client to choose its certificate.
    hints: Vec<DistinguishedName>,
    checks: Checks,
    known: KnownSignatures,
}

impl Verifier {
    pub(super) fn new(trusted: Vec<Certificate>, checks: Checks) -> Self {
        let hints = trusted.iter().map(|ca| ca.subject.clone().into()).collect();
        Self { trusted, hints, checks, known: KnownSignatures::default() }
    }

    /// Returns the verified leaf certificate.
    pub(super) fn verify(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Result<Certificate, Error> {
        let (own, now) = (presented(own)?, Duration::from_secs(now.as_secs()));
        let others: Vec<Certificate> = others.iter().map(presented).collect::<Result<_, _>>()?;
        x509::verify(&own, &others, &self.trusted, usage, now, &self.known)
            .map_err(Refusal::Chain)?;
        self.checks.check(&own, &others)?;
        Ok(own)
    }
}

fn presented(der: &CertificateDer<'_>) -> Result<Certificate, Refusal> {
    let certificate = Certificate::parse(der).map_err(Refusal::malformed)?;
    match certificate.key {
        PublicKey::Rsa { bits, .. } if bits > *RSA_BITS.end() => Err(Refusal::LargeKey),
        _ => Ok(certificate),
    }
}

/// Returns the server verifier that members use, for client programs that load the CA `certificates` themselves.
///
/// The provider is not used: the verifier supports the same algorithms as Go.
pub fn server_verifier(
    _provider: Arc<rustls::crypto::CryptoProvider>,
    certificates: Vec<CertificateDer<'static>>,
) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let trusted: Result<_, _> = certificates.iter().map(|der| Certificate::parse(der)).collect();
    Ok(Arc::new(Verifier::new(trusted.map_err(Refusal::malformed)?, Checks::default())))
}

/// Like [`server_verifier`], but skips malformed certificates, which the operating system's bundle may contain.
pub fn system_verifier(certificates: &[CertificateDer<'_>]) -> Arc<dyn ServerCertVerifier> {
    let trusted = certificates.iter().filter_map(|der| Certificate::parse(der).ok()).collect();
    Arc::new(Verifier::new(trusted, Checks::default()))
}

/// Returns a verifier that trusts every server. It still checks that the server has its certificate's private key.
pub fn blind_verifier() -> Arc<dyn ServerCertVerifier> {
    Arc::new(Blind)
}

#[derive(Debug)]
struct Blind;

/// The methods that all verifiers of rustls have in common.
macro_rules! handshake_signatures {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            signatures::verify(TlsVersion::V1_2, certificate, message, signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            signatures::verify(TlsVersion::V1_3, certificate, message, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            signatures::schemes()
        }
    };
}

impl ClientCertVerifier for Verifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.verify(own, others, Usage::Client, now).map(|_| ClientCertVerified::assertion())
    }

    handshake_signatures!();
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let own = self.verify(own, others, Usage::Server, now)?;
        if own.is_for_host(&server_name::host(name)) {
            return Ok(ServerCertVerified::assertion());
        }
        let addresses = own.extensions.names.addresses.iter().map(IpAddr::to_string);
        let names = own.extensions.names.dns.iter().map(|name| name.escape_default().to_string());
        let (expected, presented) = (name.to_owned(), names.chain(addresses).collect());
        Err(CertificateError::NotValidForNameContext { expected, presented }.into())
    }

    handshake_signatures!();
}

impl ServerCertVerifier for Blind {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        others.iter().chain([own]).try_for_each(|der| presented(der).map(drop))?;
        Ok(ServerCertVerified::assertion())
    }

    handshake_signatures!();
}
