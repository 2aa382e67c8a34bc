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

use crate::cli::Global;
use crate::failure::{Failure, Result};

/// Builds the client's TLS configuration; `None` if no flag enables TLS.
pub(crate) fn config(global: &Global) -> Result<Option<ClientConfig>> {
    let Global { cacert, cert, key, insecure_skip_tls_verify: trusts_all, .. } = global;
    if cacert.is_none()
        && cert.is_none()
        && key.is_none()
        && !trusts_all
        && global.insecure_transport
    {
        return Ok(None);
    }
    for (flag, file) in [("--cacert", cacert), ("--cert", cert), ("--key", key)] {
        if file.as_ref().is_some_and(String::is_empty) {
            return Err(Failure::arguments(format!("empty string is passed to {flag} option")));
        }
    }
    let trust = match cacert {
        _ if *trusts_all => Trust::Anyone,
        Some(file) => Trust::Only(certificates(file)?),
        None => Trust::SystemAnd(Vec::new()),
    };
    let own = match (cert, key) {
        (None, None) => None,
        (Some(cert), Some(key)) => Some(key_pair(cert, key)?),
        _ => return Err(Failure::arguments("a client certificate needs both --cert and --key")),
    };
    let cacert = cacert.as_deref().unwrap_or_default();
    let config = tls::config(trust, own);
    config.map(Some).map_err(|error| Failure::arguments(format!("{cacert}: {error}")))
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
