//! Loads the certificates that the flags name.

use std::io;
use std::sync::Once;

use detcd_client::tls::{self, Trust};
use detcd_tls::x509::PrivateKey;
use detcd_tls::{PairError, certified_key};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, ClientConfig, Error};

use crate::failure::{Failure, Result};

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
pub(crate) fn config(files: &Files<'_>, trust_all: bool) -> Result<ClientConfig> {
    for (flag, file) in [("--cacert", files.cacert), ("--cert", files.cert), ("--key", files.key)] {
        if file.as_ref().is_some_and(String::is_empty) {
            return Err(Failure::arguments(format!("empty string is passed to {flag} option")));
        }
    }
    let trust = match files.cacert {
        _ if trust_all => Trust::Anyone,
        Some(file) => Trust::Only(certificates(file)?),
        None => Trust::SystemAnd(Vec::new()),
    };
    let own = match (files.cert, files.key) {
        (None, None) => None,
        (Some(cert), Some(key)) => Some(key_pair(cert, key)?),
        _ => return Err(Failure::arguments("a client certificate needs both --cert and --key")),
    };
    let cacert = files.cacert.as_deref().unwrap_or_default();
    tls::config(trust, own).map_err(|error| Failure::arguments(format!("{cacert}: {error}")))
}

fn key_pair(cert: &str, key: &str) -> Result<CertifiedKey> {
    // A program may load its files more than once.
    static WARNED: Once = Once::new();
    let (chain, private) = (certificates(cert)?, private_key(key)?);
    if let Some(warning) =
        PrivateKey::parse(private.secret_der()).and_then(|it| it.timing_warning())
    {
        WARNED.call_once(|| notice!("Warning: {key}: {warning}"));
    }
    certified_key(chain, &private).map_err(|error| {
        Failure::arguments(match error {
            PairError::Key => format!("{key}: {error}"),
            PairError::Certificate(_) => format!("{cert}: {error}"),
            PairError::Mismatch => format!("{cert} and {key} do not belong together: {error}"),
        })
    })
}

fn read(file: &str) -> Result<Vec<u8>> {
    tls::read_pem(file).map_err(|error| Failure::arguments(format!("{file}: {error}")))
}

pub(crate) fn certificates(file: &str) -> Result<Vec<CertificateDer<'static>>> {
    let found = tls::certificates(&read(file)?);
    let found = found.map_err(|error| Failure::arguments(format!("{file}: {error}")))?;
    if found.is_empty() {
        return Err(Failure::arguments(format!(
            "{file}: the file has no certificate in PEM format"
        )));
    }
    Ok(found)
}

fn private_key(file: &str) -> Result<PrivateKeyDer<'static>> {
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
