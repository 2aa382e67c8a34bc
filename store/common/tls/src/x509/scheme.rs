//! Signature algorithms.

use aws_lc_rs::digest;
use rsa::{Pkcs1v15Sign, Pss};
use sha2::{Sha256, Sha384, Sha512};

use super::der::{INTEGER, Invalid, NULL, Reader, SEQUENCE, constructed, ensure};
use super::signed::Algorithm;

/// 1.3.101.112, the id of both the key and the signature.
pub(super) const ED25519: &[u8] = &[0x2b, 101, 112];
/// 1.2.840.113549.1.1.
pub(super) const PKCS1: &[u8] = &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1];
/// 1.2.840.10045.4.3.
const ECDSA_WITH_SHA2: &[u8] = &[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3];
/// 2.16.840.1.101.3.4.2.
const NIST_HASHES: &[u8] = &[0x60, 0x86, 0x48, 1, 101, 3, 4, 2];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hash {
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scheme {
    Pkcs1(Hash),
    /// The salt is as long as the hash.
    Pss(Hash),
    /// The signature is encoded in ASN.1.
    Ecdsa(Hash),
    /// The signature consists of two numbers of fixed length, as in a JWT. The curve determines the hash.
    EcdsaFixed,
    Ed25519,
}

impl Scheme {
    /// The scheme of a certificate's signature. `None` for those that Go refuses, such as MD5, SHA-1 and SHA-224.
    pub(super) fn of(algorithm: &Algorithm<'_>) -> Option<Self> {
        if algorithm.id == ED25519 {
            return algorithm.parameters.is_empty().then_some(Self::Ed25519);
        }
        Some(match algorithm.id.split_last()? {
            (10, PKCS1) => Self::Pss(pss_hash(Reader(algorithm.parameters)).ok()?),
            (11, PKCS1) => Self::Pkcs1(Hash::Sha256),
            (12, PKCS1) => Self::Pkcs1(Hash::Sha384),
            (13, PKCS1) => Self::Pkcs1(Hash::Sha512),
            (2, ECDSA_WITH_SHA2) => Self::Ecdsa(Hash::Sha256),
            (3, ECDSA_WITH_SHA2) => Self::Ecdsa(Hash::Sha384),
            (4, ECDSA_WITH_SHA2) => Self::Ecdsa(Hash::Sha512),
            _ => return None,
        })
    }
}

/// Go accepts only parameters in which the mask uses the same hash, and the salt is as long as the hash.
fn pss_hash(mut parameters: Reader<'_>) -> Result<Hash, Invalid> {
    const MGF1: u8 = 8;
    let mut fields = parameters.read(SEQUENCE)?;
    let hash = explicit(&mut fields, 0, hash_id)?;
    let mask = explicit(&mut fields, 1, Algorithm::read)?;
    ensure(mask.id.split_last() == Some((&MGF1, PKCS1)))?;
    ensure(hash_id(&mut Reader(mask.parameters))? == hash)?;
    let salt_bytes = explicit(&mut fields, 2, |field| field.number(INTEGER))?;
    ensure(fields.is_empty() || explicit(&mut fields, 3, |trailer| trailer.number(INTEGER))? == 1)?;
    match (hash.strip_prefix(NIST_HASHES), salt_bytes) {
        (Some([1]), 32) => Ok(Hash::Sha256),
        (Some([2]), 48) => Ok(Hash::Sha384),
        (Some([3]), 64) => Ok(Hash::Sha512),
        _ => Err(Invalid),
    }
}

/// Reads the field `[number]`, which wraps exactly one value. Go would take a second one for the next field.
fn explicit<'a, T>(
    fields: &mut Reader<'a>,
    number: u8,
    read: impl FnOnce(&mut Reader<'a>) -> Result<T, Invalid>,
) -> Result<T, Invalid> {
    let mut field = fields.read(constructed(number))?;
    let value = read(&mut field)?;
    ensure(field.is_empty()).map(|()| value)
}

fn hash_id<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], Invalid> {
    let Algorithm { id, parameters } = Algorithm::read(reader)?;
    ensure(matches!(parameters, [] | NULL)).map(|()| id)
}

/// What the `rsa` crate needs for the keys that aws-lc-rs refuses.
impl Hash {
    pub(super) fn digest(self, message: &[u8]) -> digest::Digest {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha384 => &digest::SHA384,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, message)
    }

    pub(super) fn pkcs1(self) -> Pkcs1v15Sign {
        match self {
            Self::Sha256 => Pkcs1v15Sign::new::<Sha256>(),
            Self::Sha384 => Pkcs1v15Sign::new::<Sha384>(),
            Self::Sha512 => Pkcs1v15Sign::new::<Sha512>(),
        }
    }

    pub(super) fn pss(self) -> Pss {
        match self {
            Self::Sha256 => Pss::new_blinded::<Sha256>(),
            Self::Sha384 => Pss::new_blinded::<Sha384>(),
            Self::Sha512 => Pss::new_blinded::<Sha512>(),
        }
    }
}
