//! Keys and certificates, judged by the rules of Go's `crypto/x509`.
//!
//! `aws-lc-rs` does the cryptography. This module replaces webpki, which enforces the rules of web browsers. Those
//! refuse many certificates that etcd accepts, such as X.509 version 1, and accept some that etcd refuses, such as
//! those of a CA that may not sign.

mod certificate;
mod chain;
mod der;
mod distinguished_name;
mod extensions;
mod host_name;
mod known_signatures;
mod mailbox;
mod name_constraints;
mod names;
mod networks;
mod policies;
mod private_key;
mod public_key;
mod revocation_list;
mod scheme;
mod signed;
mod time;
mod uri;

pub use self::certificate::{Certificate, Usage};
pub(crate) use self::chain::{ChainError, verify};
pub(crate) use self::known_signatures::KnownSignatures;
pub use self::private_key::PrivateKey;
pub(crate) use self::public_key::RSA_BITS;
pub use self::public_key::{Curve, PublicKey};
pub(crate) use self::revocation_list::revoked_serials;
pub use self::scheme::{Hash, Scheme};
pub(crate) use self::time::Time;
