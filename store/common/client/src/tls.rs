//! The client's side of TLS. It verifies servers as members do, by Go's rules.

use std::io;
use std::path::Path;
use std::sync::Arc;

use detcd_tls::{blind_verifier, client_config, server_verifier, system_verifier};
use rustls::ClientConfig;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::sign::CertifiedKey;

/// The servers that a client accepts.
#[derive(Debug, Clone)]
pub enum Trust {
    Anyone,
    /// Those with a certificate from one of these CAs.
    Only(Vec<CertificateDer<'static>>),
    /// Those with a certificate from a CA of the operating system, or from one of these.
    SystemAnd(Vec<CertificateDer<'static>>),
}

/// Builds the configuration of a client that presents `own`. Fails if a CA in `trust` is malformed.
pub fn config(trust: Trust, own: Option<CertifiedKey>) -> Result<ClientConfig, rustls::Error> {
    let provider = Arc::new(aws_lc_rs::default_provider());
    let verifier = match trust {
        Trust::Anyone => blind_verifier(),
        Trust::Only(authorities) => server_verifier(provider.clone(), authorities)?,
        Trust::SystemAnd(authorities) => {
            // Only the system's bundle may have malformed certificates, or none.
            server_verifier(provider.clone(), authorities.clone())?;
            system_verifier(&[rustls_native_certs::load_native_certs().certs, authorities].concat())
        }
    };
    let builder =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    Ok(client_config(builder, verifier, own.map(Arc::new)))
}

/// Reads a PEM file without the byte-order mark that some editors write.
pub fn read_pem(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let bytes = std::fs::read(path)?;
    Ok(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).to_vec())
}

/// All certificates in `pem`, which may be none.
pub fn certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, pem::Error> {
    CertificateDer::pem_slice_iter(pem).collect()
}
