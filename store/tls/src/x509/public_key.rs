//! Public keys, and the verification of signatures.

use std::ops::RangeInclusive;

use aws_lc_rs::signature::{self as aws, UnparsedPublicKey, VerificationAlgorithm};
use rsa::pkcs1::der::Decode as _;
use rsa::traits::PublicKeyParts as _;
use rsa::{BigUint, RsaPublicKey};
use x509_parser::asn1_rs::{Any, FromDer as _, Tag};
use x509_parser::oid_registry as oids;
use x509_parser::oid_registry::Oid;
use x509_parser::x509::SubjectPublicKeyInfo;

use super::{Hash, Scheme};

/// The sizes of RSA keys that Go accepts in a handshake. The key of a trusted CA may be larger.
pub(crate) const RSA_BITS: RangeInclusive<usize> = 1024..=8192;
/// The sizes of RSA keys that aws-lc-rs supports.
pub(super) const USUAL_RSA_BITS: RangeInclusive<usize> = 2048..=8192;
const P224: Oid<'static> = x509_parser::der_parser::oid!(1.3.132.0.33);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PublicKey {
    /// `der` is in the format PKCS #1.
    Rsa {
        der: Vec<u8>,
        bits: usize,
    },
    Ecdsa {
        curve: Curve,
        point: Vec<u8>,
    },
    Ed25519(Vec<u8>),
    /// A key that verifies no signature. As in Go, an unused certificate may have such a key.
    Unsupported,
}

impl PublicKey {
    /// Reads a `SubjectPublicKeyInfo`, or an RSA key in the format PKCS #1.
    pub fn parse(der: &[u8]) -> Result<Self, &'static str> {
        match SubjectPublicKeyInfo::from_der(der) {
            Ok((_, info)) => Self::of(&info),
            Err(_) => Self::rsa(der),
        }
    }

    pub(super) fn of(info: &SubjectPublicKeyInfo<'_>) -> Result<Self, &'static str> {
        let (kind, parameters) = (&info.algorithm.algorithm, info.algorithm.parameters.as_ref());
        let key: &[u8] = &info.subject_public_key.data;
        if *kind == oids::OID_PKCS1_RSAENCRYPTION {
            match parameters.map(Any::tag) {
                Some(Tag::Null) => Self::rsa(key),
                _ => Err("its RSA key lacks the NULL parameters"),
            }
        } else if *kind == oids::OID_KEY_TYPE_EC_PUBLIC_KEY {
            Self::ecdsa(parameters, key)
        } else if *kind != oids::OID_SIG_ED25519 {
            Ok(Self::Unsupported)
        } else if parameters.is_none() && key.len() == aws::ED25519_PUBLIC_KEY_LEN {
            Ok(Self::Ed25519(key.to_vec()))
        } else {
            Err("its Ed25519 key is malformed")
        }
    }

    pub(super) fn rsa(der: &[u8]) -> Result<Self, &'static str> {
        let key = rsa::pkcs1::RsaPublicKey::from_der(der).map_err(|_| "its key is malformed")?;
        let bits = BigUint::from_bytes_be(key.modulus.as_bytes()).bits();
        if BigUint::from_bytes_be(key.public_exponent.as_bytes()).bits() > 31 {
            return Ok(Self::Unsupported);
        }
        Ok(Self::Rsa { der: der.to_vec(), bits })
    }

    fn ecdsa(parameters: Option<&Any<'_>>, point: &[u8]) -> Result<Self, &'static str> {
        const UNCOMPRESSED: u8 = 4;
        let curve = match parameters.and_then(|parameters| parameters.as_oid().ok()) {
            Some(id) if id == oids::OID_EC_P256 => Curve::P256,
            Some(id) if id == oids::OID_NIST_EC_P384 => Curve::P384,
            Some(id) if id == oids::OID_NIST_EC_P521 => Curve::P521,
            Some(id) if id == P224 => return Ok(Self::Unsupported),
            _ => return Err("its key does not name the curve P-256, P-384 or P-521"),
        };
        if point.first() != Some(&UNCOMPRESSED) {
            return Err("its key is a compressed point");
        }
        Ok(Self::Ecdsa { curve, point: point.to_vec() })
    }

    /// Whether this key can verify any signature.
    pub fn is_usable(&self) -> bool {
        match self {
            Self::Rsa { bits, .. } => bits >= RSA_BITS.start(),
            Self::Ecdsa { .. } | Self::Ed25519(_) => true,
            Self::Unsupported => false,
        }
    }

    pub fn verifies(&self, scheme: Scheme, message: &[u8], signature: &[u8]) -> bool {
        let (algorithm, key): (Option<&'static dyn VerificationAlgorithm>, _) = match self {
            Self::Rsa { der, bits } if USUAL_RSA_BITS.contains(bits) => (for_rsa(scheme), der),
            Self::Rsa { der, .. } => {
                return verify_unusual_rsa(der, scheme, message, signature).is_some();
            }
            Self::Ecdsa { curve, point } => (for_ecdsa(*curve, scheme), point),
            Self::Ed25519(key) if scheme == Scheme::Ed25519 => (Some(&aws::ED25519), key),
            Self::Ed25519(_) | Self::Unsupported => return false,
        };
        algorithm.is_some_and(|algorithm| {
            UnparsedPublicKey::new(algorithm, key).verify(message, signature).is_ok()
        })
    }
}

fn for_rsa(scheme: Scheme) -> Option<&'static dyn VerificationAlgorithm> {
    Some(match scheme {
        Scheme::Pkcs1(Hash::Sha256) => &aws::RSA_PKCS1_2048_8192_SHA256,
        Scheme::Pkcs1(Hash::Sha384) => &aws::RSA_PKCS1_2048_8192_SHA384,
        Scheme::Pkcs1(Hash::Sha512) => &aws::RSA_PKCS1_2048_8192_SHA512,
        Scheme::Pss(Hash::Sha256) => &aws::RSA_PSS_2048_8192_SHA256,
        Scheme::Pss(Hash::Sha384) => &aws::RSA_PSS_2048_8192_SHA384,
        Scheme::Pss(Hash::Sha512) => &aws::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}

fn for_ecdsa(curve: Curve, scheme: Scheme) -> Option<&'static dyn VerificationAlgorithm> {
    Some(match (curve, scheme) {
        (Curve::P256, Scheme::Ecdsa(Hash::Sha256)) => &aws::ECDSA_P256_SHA256_ASN1,
        (Curve::P256, Scheme::Ecdsa(Hash::Sha384)) => &aws::ECDSA_P256_SHA384_ASN1,
        (Curve::P256, Scheme::Ecdsa(Hash::Sha512)) => &aws::ECDSA_P256_SHA512_ASN1,
        (Curve::P256, Scheme::EcdsaFixed) => &aws::ECDSA_P256_SHA256_FIXED,
        (Curve::P384, Scheme::Ecdsa(Hash::Sha256)) => &aws::ECDSA_P384_SHA256_ASN1,
        (Curve::P384, Scheme::Ecdsa(Hash::Sha384)) => &aws::ECDSA_P384_SHA384_ASN1,
        (Curve::P384, Scheme::Ecdsa(Hash::Sha512)) => &aws::ECDSA_P384_SHA512_ASN1,
        (Curve::P384, Scheme::EcdsaFixed) => &aws::ECDSA_P384_SHA384_FIXED,
        (Curve::P521, Scheme::Ecdsa(Hash::Sha256)) => &aws::ECDSA_P521_SHA256_ASN1,
        (Curve::P521, Scheme::Ecdsa(Hash::Sha384)) => &aws::ECDSA_P521_SHA384_ASN1,
        (Curve::P521, Scheme::Ecdsa(Hash::Sha512)) => &aws::ECDSA_P521_SHA512_ASN1,
        (Curve::P521, Scheme::EcdsaFixed) => &aws::ECDSA_P521_SHA512_FIXED,
        _ => return None,
    })
}

fn verify_unusual_rsa(der: &[u8], scheme: Scheme, message: &[u8], signature: &[u8]) -> Option<()> {
    let parts = rsa::pkcs1::RsaPublicKey::from_der(der).ok()?;
    let [modulus, exponent] =
        [parts.modulus, parts.public_exponent].map(|part| BigUint::from_bytes_be(part.as_bytes()));
    let key = RsaPublicKey::new_with_max_size(modulus, exponent, usize::MAX).ok()?;
    if key.n().bits() < *RSA_BITS.start() {
        return None;
    }
    match scheme {
        Scheme::Pkcs1(hash) => key.verify(hash.pkcs1(), hash.digest(message).as_ref(), signature),
        Scheme::Pss(hash) => key.verify(hash.pss(), hash.digest(message).as_ref(), signature),
        _ => return None,
    }
    .ok()
}
