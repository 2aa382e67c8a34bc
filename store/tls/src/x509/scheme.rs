//! Signature algorithms.

use aws_lc_rs::digest;
use rsa::{Pkcs1v15Sign, Pss};
use sha2::{Sha256, Sha384, Sha512};
use x509_parser::oid_registry as oids;
use x509_parser::oid_registry::Oid;
use x509_parser::signature_algorithm::RsaSsaPssParams;
use x509_parser::x509::AlgorithmIdentifier;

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
    pub(super) fn of(identifier: &AlgorithmIdentifier<'_>) -> Option<Self> {
        if identifier.algorithm == oids::OID_PKCS1_RSASSAPSS {
            return pss_hash(identifier).map(Self::Pss);
        }
        if identifier.algorithm == oids::OID_SIG_ED25519 {
            return identifier.parameters.is_none().then_some(Self::Ed25519);
        }
        let known = [
            (oids::OID_PKCS1_SHA256WITHRSA, Self::Pkcs1(Hash::Sha256)),
            (oids::OID_PKCS1_SHA384WITHRSA, Self::Pkcs1(Hash::Sha384)),
            (oids::OID_PKCS1_SHA512WITHRSA, Self::Pkcs1(Hash::Sha512)),
            (oids::OID_SIG_ECDSA_WITH_SHA256, Self::Ecdsa(Hash::Sha256)),
            (oids::OID_SIG_ECDSA_WITH_SHA384, Self::Ecdsa(Hash::Sha384)),
            (oids::OID_SIG_ECDSA_WITH_SHA512, Self::Ecdsa(Hash::Sha512)),
        ];
        known.into_iter().find(|(id, _)| *id == identifier.algorithm).map(|(_, scheme)| scheme)
    }
}

fn pss_hash(identifier: &AlgorithmIdentifier<'_>) -> Option<Hash> {
    const MGF1: Oid<'static> = x509_parser::der_parser::oid!(1.2.840.113549.1.1.8);
    let parameters = RsaSsaPssParams::try_from(identifier.parameters.as_ref()?).ok()?;
    let (id, mask) = (parameters.hash_algorithm_oid(), parameters.mask_gen_algorithm().ok()?);
    let (hash, expected) = match parameters.salt_length() {
        32 => (Hash::Sha256, oids::OID_NIST_HASH_SHA256),
        48 => (Hash::Sha384, oids::OID_NIST_HASH_SHA384),
        64 => (Hash::Sha512, oids::OID_NIST_HASH_SHA512),
        _ => return None,
    };
    let is_usual = mask.mgf == MGF1 && mask.hash == expected && parameters.trailer_field() == 1;
    (is_usual && *id == expected).then_some(hash)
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
