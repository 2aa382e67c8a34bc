//! Reads the keys that sign and check tokens: PEM files, or any bytes for HMAC.

use aws_lc_rs::hmac;
use detcd_tls::x509::{Certificate, Curve, Hash, PrivateKey, PublicKey, Scheme};
use rustls::pki_types::pem::{PemObject as _, SectionKind};

/// Why the JWT keys are unusable. Where etcd reports the same error, the text is the same.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The signing method is unknown.
    #[error("auth: invalid auth options: sign-method {0:?} is not known")]
    Method(String),
    /// The signing method needs a key, but none was given.
    #[error("missing key data")]
    Missing,
    /// The public key does not belong to the private key.
    #[error("public and private keys don't match")]
    Mismatch,
    /// The key has the wrong type for the signing method.
    #[error("the {0} key cannot be used: {1}")]
    Unusable(&'static str, String),
}

pub(super) enum Keys {
    Shared(Box<hmac::Key>),
    /// `private` is `None` on a verify-only member.
    Pair {
        scheme: Scheme,
        public: PublicKey,
        private: Option<Box<PrivateKey>>,
    },
}

impl Keys {
    /// `method` is the `sign-method` of `--auth-token`.
    pub(super) fn new(method: &str, public: &[u8], private: &[u8]) -> Result<Self, KeyError> {
        let shared = |algorithm: hmac::Algorithm| match private {
            [] => Err(KeyError::Missing),
            secret => Ok(Self::Shared(Box::new(hmac::Key::new(algorithm, secret)))),
        };
        let (scheme, curve) = match method {
            "HS256" => return shared(hmac::HMAC_SHA256),
            "HS384" => return shared(hmac::HMAC_SHA384),
            "HS512" => return shared(hmac::HMAC_SHA512),
            "RS256" => (Scheme::Pkcs1(Hash::Sha256), None),
            "RS384" => (Scheme::Pkcs1(Hash::Sha384), None),
            "RS512" => (Scheme::Pkcs1(Hash::Sha512), None),
            "PS256" => (Scheme::Pss(Hash::Sha256), None),
            "PS384" => (Scheme::Pss(Hash::Sha384), None),
            "PS512" => (Scheme::Pss(Hash::Sha512), None),
            "ES256" => (Scheme::EcdsaFixed, Some(Curve::P256)),
            "ES384" => (Scheme::EcdsaFixed, Some(Curve::P384)),
            "ES512" => (Scheme::EcdsaFixed, Some(Curve::P521)),
            "EdDSA" => (Scheme::Ed25519, None),
            other => return Err(KeyError::Method(other.to_owned())),
        };
        let fits = |key: &PublicKey| match key {
            PublicKey::Rsa { .. } => {
                key.is_usable() && matches!(scheme, Scheme::Pkcs1(_) | Scheme::Pss(_))
            }
            PublicKey::Ecdsa { curve: own, .. } => curve == Some(*own),
            PublicKey::Ed25519(_) => scheme == Scheme::Ed25519,
            PublicKey::Unsupported => false,
        };
        let public = read("public", method, public, |der| public_key(der).filter(fits))?;
        let private = read("private", method, private, |der| {
            PrivateKey::parse(der).filter(|key| fits(key.public())).map(Box::new)
        })?;
        let public = match (public, &private) {
            (None, None) => return Err(KeyError::Missing),
            (Some(public), Some(key)) if public != *key.public() => return Err(KeyError::Mismatch),
            (Some(public), _) => public,
            (None, Some(key)) => key.public().clone(),
        };
        let keys = Self::Pair { scheme, public, private };
        if keys.can_sign() && keys.sign(b"").is_none() {
            return Err(KeyError::Unusable("private", format!("it is too short for {method}")));
        }
        if let Self::Pair { private: Some(key), .. } = &keys {
            key.warn_if_timing_leaks("the priv-key of --auth-token");
        }
        Ok(keys)
    }

    pub(super) fn can_sign(&self) -> bool {
        !matches!(self, Self::Pair { private: None, .. })
    }

    pub(super) fn sign(&self, message: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::Shared(key) => Some(hmac::sign(key, message).as_ref().to_vec()),
            Self::Pair { scheme, private, .. } => private.as_ref()?.sign(*scheme, message),
        }
    }

    pub(super) fn verifies(&self, message: &[u8], signature: &[u8]) -> bool {
        match self {
            Self::Shared(key) => hmac::verify(key, message, signature).is_ok(),
            Self::Pair { scheme, public, .. } => public.verifies(*scheme, message, signature),
        }
    }
}

/// Returns the first PEM block that `parse` accepts; `None` if no file was given.
fn read<T>(
    which: &'static str,
    method: &str,
    pem: &[u8],
    parse: impl Fn(&[u8]) -> Option<T>,
) -> Result<Option<T>, KeyError> {
    if pem.is_empty() {
        return Ok(None);
    }
    // The PEM reader skips blocks with a label that it does not know. The content tells the formats apart.
    let pem = String::from_utf8_lossy(pem).replace(" RSA PUBLIC KEY-", " PUBLIC KEY-");
    let blocks = <(SectionKind, Vec<u8>)>::pem_slice_iter(pem.as_bytes());
    let key = blocks.map_while(Result::ok).find_map(|(_, der)| parse(&der));
    let problem = || format!("the file has no such key for {method} in PEM format");
    key.map(Some).ok_or_else(|| KeyError::Unusable(which, problem()))
}

/// As in etcd, a certificate can stand for its key.
fn public_key(der: &[u8]) -> Option<PublicKey> {
    Certificate::parse(der).map(|certificate| certificate.key).or(PublicKey::parse(der)).ok()
}
