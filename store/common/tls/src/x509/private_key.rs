//! Private keys, and signing.
//!
//! The libraries take nonces and salts from the operating system. Ed25519, which simulations use, needs none.

use std::fmt;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{
    self as aws, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair as _, RsaEncoding,
    RsaKeyPair,
};
use rsa::RsaPrivateKey;
use rsa::pkcs1::{DecodeRsaPrivateKey as _, EncodeRsaPublicKey as _};
use rsa::pkcs8::DecodePrivateKey as _;
use rsa::rand_core::OsRng;
use rsa::traits::PublicKeyParts as _;

use super::public_key::USUAL_RSA_BITS;
use super::{Curve, Hash, PublicKey, RSA_BITS, Scheme};

pub struct PrivateKey {
    secret: Secret,
    public: PublicKey,
}

enum Secret {
    Rsa(RsaKeyPair),
    /// Shorter than aws-lc-rs allows.
    ShortRsa(Box<RsaPrivateKey>),
    Ecdsa(Curve, EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
}

impl fmt::Debug for PrivateKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("PrivateKey").field("public", &self.public).finish_non_exhaustive()
    }
}

impl PrivateKey {
    pub(crate) const SUPPORTED: &str =
        "use RSA with 1024 to 8192 bits, ECDSA with P-256, P-384 or P-521, or Ed25519";

    /// Reads PKCS #1, PKCS #8 or SEC 1. Like Go, it tries each format, whatever the label of the PEM block says.
    pub fn parse(der: &[u8]) -> Option<Self> {
        Self::rsa(der)
            .or_else(|| Self::ecdsa(der))
            .or_else(|| Self::ed25519(der))
            .or_else(|| Self::short_rsa(der))
    }

    fn rsa(der: &[u8]) -> Option<Self> {
        let pair = RsaKeyPair::from_pkcs8(der).or_else(|_| RsaKeyPair::from_der(der)).ok()?;
        let public = PublicKey::rsa(pair.public_key().as_ref()).ok()?;
        Some(Self { secret: Secret::Rsa(pair), public })
    }

    fn short_rsa(der: &[u8]) -> Option<Self> {
        let key = RsaPrivateKey::from_pkcs8_der(der).ok();
        let key = key.or_else(|| RsaPrivateKey::from_pkcs1_der(der).ok())?;
        if !(*RSA_BITS.start()..*USUAL_RSA_BITS.start()).contains(&key.n().bits()) {
            return None;
        }
        let public = PublicKey::rsa(key.to_public_key().to_pkcs1_der().ok()?.as_bytes()).ok()?;
        Some(Self { secret: Secret::ShortRsa(Box::new(key)), public })
    }

    fn ecdsa(der: &[u8]) -> Option<Self> {
        [Curve::P256, Curve::P384, Curve::P521].into_iter().find_map(|curve| {
            let pair = EcdsaKeyPair::from_private_key_der(curve.signing().0, der).ok()?;
            let public = PublicKey::Ecdsa { curve, point: pair.public_key().as_ref().to_vec() };
            Some(Self { secret: Secret::Ecdsa(curve, pair), public })
        })
    }

    fn ed25519(der: &[u8]) -> Option<Self> {
        let pair = Ed25519KeyPair::from_pkcs8(der).ok()?;
        let public = PublicKey::Ed25519(pair.public_key().as_ref().to_vec());
        Some(Self { secret: Secret::Ed25519(pair), public })
    }

    pub fn public(&self) -> &PublicKey {
        &self.public
    }

    /// Logs a warning if the `rsa` crate handles this key. `origin` tells the operator which key it is.
    pub fn warn_if_timing_leaks(&self, origin: &str) {
        if let Some(warning) = self.timing_warning() {
            tracing::warn!("{origin}: {warning}");
        }
    }

    /// The warning about a key that the `rsa` crate handles, for programs without a log.
    pub fn timing_warning(&self) -> Option<String> {
        let Secret::ShortRsa(key) = &self.secret else { return None };
        Some(format!(
            "the RSA key has only {} bits, so the `rsa` crate signs with it, whose timing can reveal \
             the key (RUSTSEC-2023-0071); use RSA with at least {} bits, ECDSA or Ed25519",
            key.n().bits(),
            USUAL_RSA_BITS.start()
        ))
    }

    /// Returns `None` if the scheme does not fit the key. An ECDSA key signs only with the hash of its curve.
    pub fn sign(&self, scheme: Scheme, message: &[u8]) -> Option<Vec<u8>> {
        let random = SystemRandom::new();
        match (&self.secret, scheme) {
            (Secret::Rsa(pair), _) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign(padding(scheme)?, &random, message, &mut signature).ok()?;
                Some(signature)
            }
            (Secret::ShortRsa(key), Scheme::Pkcs1(hash)) => {
                key.sign_with_rng(&mut OsRng, hash.pkcs1(), hash.digest(message).as_ref()).ok()
            }
            (Secret::ShortRsa(key), Scheme::Pss(hash)) => {
                key.sign_with_rng(&mut OsRng, hash.pss(), hash.digest(message).as_ref()).ok()
            }
            (Secret::Ecdsa(curve, pair), Scheme::Ecdsa(hash)) if hash == curve.hash() => {
                Some(pair.sign(&random, message).ok()?.as_ref().to_vec())
            }
            (Secret::Ecdsa(curve, pair), Scheme::EcdsaFixed) => {
                let pair = pair.with_algorithm(curve.signing().1).ok()?;
                Some(pair.sign(&random, message).ok()?.as_ref().to_vec())
            }
            (Secret::Ed25519(pair), Scheme::Ed25519) => {
                Some(pair.try_sign(message).ok()?.as_ref().to_vec())
            }
            _ => None,
        }
    }
}

impl Curve {
    /// The hash that TLS 1.3 and JWT use with this curve.
    pub(crate) fn hash(self) -> Hash {
        match self {
            Self::P256 => Hash::Sha256,
            Self::P384 => Hash::Sha384,
            Self::P521 => Hash::Sha512,
        }
    }

    /// The algorithms for signatures in ASN.1 and of fixed length.
    fn signing(self) -> (&'static EcdsaSigningAlgorithm, &'static EcdsaSigningAlgorithm) {
        match self {
            Self::P256 => {
                (&aws::ECDSA_P256_SHA256_ASN1_SIGNING, &aws::ECDSA_P256_SHA256_FIXED_SIGNING)
            }
            Self::P384 => {
                (&aws::ECDSA_P384_SHA384_ASN1_SIGNING, &aws::ECDSA_P384_SHA384_FIXED_SIGNING)
            }
            Self::P521 => {
                (&aws::ECDSA_P521_SHA512_ASN1_SIGNING, &aws::ECDSA_P521_SHA512_FIXED_SIGNING)
            }
        }
    }
}

fn padding(scheme: Scheme) -> Option<&'static dyn RsaEncoding> {
    Some(match scheme {
        Scheme::Pkcs1(Hash::Sha256) => &aws::RSA_PKCS1_SHA256,
        Scheme::Pkcs1(Hash::Sha384) => &aws::RSA_PKCS1_SHA384,
        Scheme::Pkcs1(Hash::Sha512) => &aws::RSA_PKCS1_SHA512,
        Scheme::Pss(Hash::Sha256) => &aws::RSA_PSS_SHA256,
        Scheme::Pss(Hash::Sha384) => &aws::RSA_PSS_SHA384,
        Scheme::Pss(Hash::Sha512) => &aws::RSA_PSS_SHA512,
        _ => return None,
    })
}
