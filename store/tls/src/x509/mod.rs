//! Keys and certificates, judged by the rules of Go's `crypto/x509`.
//!
//! `x509-parser` decodes them and `aws-lc-rs` does the cryptography. This module only decides. It replaces webpki,
//! which enforces the rules of web browsers. Those refuse many certificates that etcd accepts, such as X.509 version 1,
//! and accept some that etcd refuses, such as those of a CA that may not sign.

mod certificate;
mod chain;
mod host_name;
mod known_signatures;
mod name_constraints;
mod policies;
mod private_key;
mod public_key;
mod scheme;

pub use self::certificate::{Certificate, Usage};
pub(crate) use self::chain::{ChainError, verify};
pub(crate) use self::known_signatures::KnownSignatures;
pub use self::private_key::PrivateKey;
pub(crate) use self::public_key::RSA_BITS;
pub use self::public_key::{Curve, PublicKey};
pub use self::scheme::{Hash, Scheme};
