//! Verifies the certificate of the remote client or server.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::certificate::{Certificate, Usage};
use super::checks::{Checks, Refusal};
use super::trust::Trust;

/// Verifies clients if `V` is a [`ClientCertVerifier`], and servers if it is a [`ServerCertVerifier`].
#[derive(Debug)]
pub(super) struct Verifier<V: ?Sized> {
    /// The standard webpki verifier; `None` if no CA certificate is valid.
    inner: Option<Arc<V>>,
    algorithms: WebPkiSupportedAlgorithms,
    trusted: Vec<CertificateDer<'static>>,
    checks: Arc<Checks>,
    /// Whether to skip verification, because servers with `--auto-tls` have self-signed certificates.
    is_blind: bool,
}

pub(super) type ClientVerifier = Verifier<dyn ClientCertVerifier>;
pub(super) type ServerVerifier = Verifier<WebPkiServerVerifier>;

impl ClientVerifier {
    pub(super) fn new(
        provider: Arc<CryptoProvider>,
        trust: &Trust,
        checks: Arc<Checks>,
    ) -> Result<Self, VerifierBuilderError> {
        let (trusted, store) = (trust.certificates.clone(), trust.store.clone());
        let algorithms = provider.signature_verification_algorithms;
        let builder = WebPkiClientVerifier::builder_with_provider(store, provider);
        let inner = if trusted.is_empty() { None } else { Some(builder.build()?) };
        Ok(Self { inner, algorithms, trusted, checks, is_blind: false })
    }
}

impl ServerVerifier {
    pub(super) fn new(
        provider: Arc<CryptoProvider>,
        trust: &Trust,
        checks: Arc<Checks>,
        is_blind: bool,
    ) -> Result<Self, VerifierBuilderError> {
        let (trusted, store) = (trust.certificates.clone(), trust.store.clone());
        let algorithms = provider.signature_verification_algorithms;
        let builder = WebPkiServerVerifier::builder_with_provider(store, provider);
        let inner = if trusted.is_empty() { None } else { Some(builder.build()?) };
        Ok(Self { inner, algorithms, trusted, checks, is_blind })
    }
}

/// Returns the server verifier that members use, for client programs that load the CA `certificates` themselves.
pub fn server_verifier(
    provider: Arc<CryptoProvider>,
    certificates: Vec<CertificateDer<'static>>,
) -> Result<Arc<dyn ServerCertVerifier>, Error> {
    let mut store = rustls::RootCertStore::empty();
    for certificate in &certificates {
        store.add(certificate.clone())?;
    }
    let trust = Trust { certificates, store: Arc::new(store), until: None };
    let verifier = ServerVerifier::new(provider, &trust, Arc::default(), false);
    Ok(Arc::new(verifier.map_err(|error| Error::General(error.to_string()))?))
}

impl<V: ?Sized> Verifier<V> {
    /// Decides whether to accept a `certificate` that webpki has rejected with `error`. webpki refuses a CA certificate
    /// as a leaf, although `openssl req -x509` creates such certificates. Like Go, this function accepts a certificate
    /// that is itself in the CA file, if its validity period and usage fit.
    fn reconsider(
        &self,
        error: Error,
        certificate: &CertificateDer<'_>,
        usage: Usage,
        now: UnixTime,
    ) -> Result<(), Error> {
        let parsed = Certificate::parse(certificate).ok_or(CertificateError::BadEncoding)?;
        if !parsed.is_extensible {
            return Err(Refusal::OldVersion.into());
        }
        if !self.trusted.iter().any(|trusted| **trusted == **certificate) {
            return Err(error);
        }
        if now.as_secs() > parsed.end.since_epoch().as_secs() {
            return Err(CertificateError::Expired.into());
        }
        if now.as_secs() < parsed.begin.since_epoch().as_secs() {
            return Err(CertificateError::NotValidYet.into());
        }
        if !parsed.is_for(usage) {
            return Err(CertificateError::InvalidPurpose.into());
        }
        Ok(())
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.inner.as_ref().map_or(&[], |inner| inner.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let inner = self.inner.as_ref().ok_or(Refusal::NoTrust)?;
        if let Err(error) = inner.verify_client_cert(own, others, now) {
            self.reconsider(error, own, Usage::Client, now)?;
        }
        self.checks.check(own, others)?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.is_blind {
            return Ok(ServerCertVerified::assertion());
        }
        let inner = self.inner.as_ref().ok_or(Refusal::NoTrust)?;
        if let Err(error) = inner.verify_server_cert(own, others, name, ocsp, now) {
            self.reconsider(error, own, Usage::Server, now)?;
            verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
        }
        self.checks.check(own, others)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
