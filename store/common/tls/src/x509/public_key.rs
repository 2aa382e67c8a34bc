//! Public keys, and the verification of signatures.

use std::ops::RangeInclusive;

use aws_lc_rs::signature::{
    self as aws, ParsedPublicKey, UnparsedPublicKey, VerificationAlgorithm,
};
use rsa::pkcs1::UintRef;
use rsa::pkcs1::der::{Decode as _, Encode as _};
use rsa::{BigUint, RsaPublicKey};

use super::der::{Invalid, NULL, Reader, SEQUENCE, ensure};
use super::scheme::{ED25519, PKCS1};
use super::signed::Algorithm;
use super::{Hash, Scheme};

/// The sizes of RSA keys that Go accepts in a handshake. The key of a trusted CA may be larger.
pub(crate) const RSA_BITS: RangeInclusive<usize> = 1024..=8192;
/// The sizes of RSA keys that aws-lc-rs supports.
pub(super) const USUAL_RSA_BITS: RangeInclusive<usize> = 2048..=8192;

/// 1.2.840.10040.4.1.
const DSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x38, 4, 1];
/// 1.2.840.10045.2.1.
const ECDSA: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];
/// 1.2.840.10045.3.1.7.
const P256: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7];
// The curves below 1.3.132.0.
const P224: &[u8] = &[0x2b, 0x81, 4, 0, 33];
const P384: &[u8] = &[0x2b, 0x81, 4, 0, 34];
const P521: &[u8] = &[0x2b, 0x81, 4, 0, 35];

const MALFORMED: &str = "its key is malformed";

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
        match Reader(der).only(SEQUENCE).map_err(|_| MALFORMED)?.is_at(SEQUENCE) {
            true => Self::of(der),
            false => Self::rsa(der),
        }
    }

    /// Reads a `SubjectPublicKeyInfo`.
    pub(super) fn of(info: &[u8]) -> Result<Self, &'static str> {
        let parts = Reader(info)
            .read(SEQUENCE)
            .and_then(|mut fields| Ok((Algorithm::read(&mut fields)?, fields.aligned_bits()?)));
        let (Algorithm { id, parameters }, key) = parts.map_err(|_| MALFORMED)?;
        match id {
            ECDSA => Self::ecdsa(parameters, key),
            ED25519 if parameters.is_empty() && key.len() == aws::ED25519_PUBLIC_KEY_LEN => {
                Ok(Self::Ed25519(key))
            }
            ED25519 => Err("its Ed25519 key is malformed"),
            DSA => check_dsa(parameters, &key).map(|()| Self::Unsupported).map_err(|_| MALFORMED),
            _ if id.strip_prefix(PKCS1) != Some(&[1]) => Ok(Self::Unsupported),
            _ if parameters == NULL => Self::rsa(&key),
            _ => Err("its RSA key lacks the NULL parameters"),
        }
    }

    pub(super) fn rsa(der: &[u8]) -> Result<Self, &'static str> {
        let (modulus, exponent) = rsa_numbers(der).map_err(|_| MALFORMED)?;
        // The libraries need the key without the surplus data that Go ignores.
        let der = UintRef::new(&modulus).and_then(|modulus| {
            rsa::pkcs1::RsaPublicKey { modulus, public_exponent: UintRef::new(&exponent)? }.to_der()
        });
        let bits = BigUint::from_bytes_be(&modulus).bits();
        Ok(Self::Rsa { der: der.map_err(|_| MALFORMED)?, bits })
    }

    fn ecdsa(parameters: &[u8], point: Vec<u8>) -> Result<Self, &'static str> {
        const UNCOMPRESSED: u8 = 4;
        let curve = match Reader(parameters).id() {
            Ok(P256) => Some(Curve::P256),
            Ok(P384) => Some(Curve::P384),
            Ok(P521) => Some(Curve::P521),
            Ok(P224) => None,
            _ => return Err("its key does not name the curve P-256, P-384 or P-521"),
        };
        let [UNCOMPRESSED, coordinates @ ..] = &point[..] else {
            return Err("its key is a compressed point");
        };
        let is_on = |curve| {
            for_ecdsa(curve, Scheme::EcdsaFixed)
                .is_some_and(|algorithm| ParsedPublicKey::new(algorithm, &point).is_ok())
        };
        match curve {
            Some(curve) if is_on(curve) => Ok(Self::Ecdsa { curve, point }),
            None if is_on_p224(coordinates) => Ok(Self::Unsupported),
            _ => Err("its key is not a point of its curve"),
        }
    }

    /// Whether this key can verify any signature.
    pub fn is_usable(&self) -> bool {
        match self {
            Self::Rsa { der, bits } => bits >= RSA_BITS.start() && has_usable_exponent(der),
            Self::Ecdsa { .. } | Self::Ed25519(_) => true,
            Self::Unsupported => false,
        }
    }

    pub fn verifies(&self, scheme: Scheme, message: &[u8], signature: &[u8]) -> bool {
        let (algorithm, key): (Option<&'static dyn VerificationAlgorithm>, _) = match self {
            _ if !self.is_usable() => return false,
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

/// Returns the modulus and the exponent, which must fit into an `int` of Go.
fn rsa_numbers(der: &[u8]) -> Result<(Vec<u8>, Vec<u8>), Invalid> {
    let mut fields = Reader(der).read(SEQUENCE)?;
    let (modulus, exponent) = (fields.positive_number()?, fields.positive_number()?);
    ensure(BigUint::from_bytes_be(&exponent).bits() < 64).map(|()| (modulus, exponent))
}

fn has_usable_exponent(der: &[u8]) -> bool {
    rsa::pkcs1::RsaPublicKey::from_der(der).is_ok_and(|key| {
        (2..=31).contains(&BigUint::from_bytes_be(key.public_exponent.as_bytes()).bits())
    })
}

fn check_dsa(parameters: &[u8], key: &[u8]) -> Result<(), Invalid> {
    let mut group = Reader(parameters).read(SEQUENCE)?;
    for _ in ["p", "q", "g"] {
        group.positive_number()?;
    }
    Reader(key).positive_number().map(drop)
}

/// aws-lc-rs lacks this curve, but Go refuses a whole chain for one invalid key. The equation is y² = x³ - 3x + b.
fn is_on_p224(coordinates: &[u8]) -> bool {
    const B: &[u8; 28] = b"\xb4\x05\x0a\x85\x0c\x04\xb3\xab\xf5\x41\x32\x56\x50\x44\
                           \xb0\xb7\xd7\xbf\xd8\xba\x27\x0b\x39\x43\x23\x55\xff\xb4";
    let ([x, y], []) = coordinates.as_chunks::<28>() else { return false };
    let [x, y, b] = [x, y, B].map(|bytes| BigUint::from_bytes_be(bytes));
    let prime = (BigUint::from(u128::MAX) << 96) + 1_u8;
    x < prime && y < prime && (&y * &y + &x * 3_u8) % &prime == (&x * &x * &x + b) % &prime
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
    match scheme {
        Scheme::Pkcs1(hash) => key.verify(hash.pkcs1(), hash.digest(message).as_ref(), signature),
        Scheme::Pss(hash) => key.verify(hash.pss(), hash.digest(message).as_ref(), signature),
        _ => return None,
    }
    .ok()
}
