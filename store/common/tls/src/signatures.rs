//! Makes and verifies the signature by which one side of a handshake proves that it has its certificate's key.

use std::sync::Arc;

use detcd_config::TlsVersion;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::sign::{Signer, SigningKey};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureAlgorithm, SignatureScheme};

use super::checks::Refusal;
use crate::x509::{Certificate, Hash, PrivateKey, PublicKey, Scheme};

/// Go's schemes, in its order of preference.
const SCHEMES: [(SignatureScheme, Scheme); 10] = [
    (SignatureScheme::RSA_PSS_SHA256, Scheme::Pss(Hash::Sha256)),
    (SignatureScheme::ECDSA_NISTP256_SHA256, Scheme::Ecdsa(Hash::Sha256)),
    (SignatureScheme::ED25519, Scheme::Ed25519),
    (SignatureScheme::RSA_PSS_SHA384, Scheme::Pss(Hash::Sha384)),
    (SignatureScheme::RSA_PSS_SHA512, Scheme::Pss(Hash::Sha512)),
    (SignatureScheme::RSA_PKCS1_SHA256, Scheme::Pkcs1(Hash::Sha256)),
    (SignatureScheme::RSA_PKCS1_SHA384, Scheme::Pkcs1(Hash::Sha384)),
    (SignatureScheme::RSA_PKCS1_SHA512, Scheme::Pkcs1(Hash::Sha512)),
    (SignatureScheme::ECDSA_NISTP384_SHA384, Scheme::Ecdsa(Hash::Sha384)),
    (SignatureScheme::ECDSA_NISTP521_SHA512, Scheme::Ecdsa(Hash::Sha512)),
];

pub(super) fn schemes() -> Vec<SignatureScheme> {
    SCHEMES.map(|(name, _)| name).to_vec()
}

fn fits(key: &PublicKey, scheme: Scheme) -> bool {
    match (key, scheme) {
        (PublicKey::Ecdsa { curve, .. }, Scheme::Ecdsa(hash)) => curve.hash() == hash,
        (PublicKey::Rsa { .. }, Scheme::Pkcs1(_) | Scheme::Pss(_))
        | (PublicKey::Ed25519(_), Scheme::Ed25519) => true,
        _ => false,
    }
}

pub(super) fn verify(
    version: TlsVersion,
    certificate: &[u8],
    message: &[u8],
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let key = Certificate::parse(certificate).map_err(Refusal::malformed)?.key;
    // TLS 1.3 ties each curve to one hash, and forbids PKCS #1.
    let is_allowed = |scheme: Scheme| {
        version == TlsVersion::V1_2 || (fits(&key, scheme) && !matches!(scheme, Scheme::Pkcs1(_)))
    };
    let is_valid = SCHEMES.into_iter().any(|(name, scheme)| {
        name == signed.scheme
            && is_allowed(scheme)
            && key.verifies(scheme, message, signed.signature())
    });
    match is_valid {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

#[derive(Debug)]
pub(super) struct Key(pub(super) Arc<PrivateKey>);

#[derive(Debug)]
struct Chosen(Arc<PrivateKey>, SignatureScheme, Scheme);

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let (name, scheme) = SCHEMES
            .into_iter()
            .find(|(name, scheme)| offered.contains(name) && fits(self.0.public(), *scheme))?;
        Some(Box::new(Chosen(self.0.clone(), name, scheme)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match self.0.public() {
            PublicKey::Ecdsa { .. } => SignatureAlgorithm::ECDSA,
            PublicKey::Ed25519(_) => SignatureAlgorithm::ED25519,
            PublicKey::Rsa { .. } | PublicKey::Unsupported => SignatureAlgorithm::RSA,
        }
    }
}

impl Signer for Chosen {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let Self(key, name, scheme) = self;
        key.sign(*scheme, message)
            .ok_or_else(|| Error::General(format!("the key cannot sign with {name:?}")))
    }

    fn scheme(&self) -> SignatureScheme {
        self.1
    }
}
