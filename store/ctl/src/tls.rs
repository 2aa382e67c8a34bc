#![expect(clippy::disallowed_methods, reason = "the tool reads the user's files")]
//! The client's side of TLS, with the certificates that the flags name.

use std::io;
use std::sync::Arc;

use detcd_node::tls::server_verifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
};

use crate::failure::Failure;

/// The files of `--cacert`, `--cert` and `--key`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Files<'a> {
    pub(crate) cacert: &'a Option<String>,
    pub(crate) cert: &'a Option<String>,
    pub(crate) key: &'a Option<String>,
}

impl Default for Files<'_> {
    fn default() -> Self {
        Self { cacert: &None, cert: &None, key: &None }
    }
}

impl Files<'_> {
    pub(crate) fn any(&self) -> bool {
        [self.cacert, self.cert, self.key].iter().any(|file| file.is_some())
    }
}

/// Builds the client's TLS configuration. `trust_all` skips verification of the server certificate.
pub(crate) fn config(files: &Files<'_>, trust_all: bool) -> Result<ClientConfig, Failure> {
    for (flag, file) in [("--cacert", files.cacert), ("--cert", files.cert), ("--key", files.key)] {
        if file.as_ref().is_some_and(String::is_empty) {
            return Err(Failure::arguments(format!("empty string is passed to {flag} option")));
        }
    }
    let provider = Arc::new(provider());
    let builder = ClientConfig::builder_with_provider(Arc::clone(&provider));
    let builder = builder.with_safe_default_protocol_versions();
    let builder = builder.map_err(|error| Failure::error(error.to_string()))?;
    let builder = if trust_all {
        builder.dangerous().with_custom_certificate_verifier(Arc::new(TrustAll(provider)))
    } else if let Some(file) = files.cacert {
        let verifier = server_verifier(provider, certificates(file)?);
        let verifier = verifier.map_err(|error| Failure::arguments(format!("{file}: {error}")))?;
        builder.dangerous().with_custom_certificate_verifier(verifier)
    } else {
        builder.with_root_certificates(system_roots())
    };
    match (files.cert, files.key) {
        (None, None) => Ok(builder.with_no_client_auth()),
        (Some(cert), Some(key)) => {
            let (chain, private) = (certificates(cert)?, private_key(key)?);
            builder.with_client_auth_cert(chain, private).map_err(|error| {
                Failure::arguments(format!("{cert} and {key} do not belong together: {error}"))
            })
        }
        _ => Err(Failure::arguments("a client certificate needs both --cert and --key")),
    }
}

#[expect(deprecated, reason = "the providers with post-quantum algorithms take long to build")]
fn provider() -> CryptoProvider {
    ring::default_provider()
}

/// Loads the system's CA certificates. An empty store is not an error here: the handshake then reports an unknown CA.
fn system_roots() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

fn read(file: &str) -> Result<Vec<u8>, Failure> {
    let bytes = std::fs::read(file);
    let bytes = bytes.map_err(|error| Failure::arguments(format!("{file}: {error}")))?;
    // Some editors begin a file with a byte-order mark.
    Ok(bytes.strip_prefix(b"\xef\xbb\xbf").map_or_else(|| bytes.clone(), <[u8]>::to_vec))
}

pub(crate) fn certificates(file: &str) -> Result<Vec<CertificateDer<'static>>, Failure> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(file)?).collect();
    let found = found.map_err(|error| Failure::arguments(format!("{file}: {error}")))?;
    if found.is_empty() {
        return Err(Failure::arguments(format!(
            "{file}: the file has no certificate in PEM format"
        )));
    }
    Ok(found)
}

fn private_key(file: &str) -> Result<PrivateKeyDer<'static>, Failure> {
    let bytes = read(file)?;
    PrivateKeyDer::from_pem_slice(&bytes).map_err(|error| {
        let is_encrypted = bytes.windows(9).any(|word| word == b"ENCRYPTED");
        let reason = match is_encrypted {
            true => "the key is encrypted; decrypt it first, for example with openssl pkey".into(),
            false => format!("the file has no usable private key in PEM format: {error}"),
        };
        Failure::arguments(format!("{file}: {reason}"))
    })
}

/// Adds advice for the user to the error of a failed handshake.
pub(crate) fn explained(error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
    let advice = match cause {
        // `BadSignature` occurs if the CA was recreated with the same name but a new key.
        Some(Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        )) => "--cacert names the file with the CA certificate of the server",
        Some(Error::InvalidMessage(_)) => "the server may not use TLS; try http://",
        _ => return error,
    };
    io::Error::other(format!("{error}; {advice}"))
}

/// Accepts every certificate, but still checks that the server has the certificate's private key.
#[derive(Debug)]
struct TrustAll(Arc<CryptoProvider>);

impl ServerCertVerifier for TrustAll {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
