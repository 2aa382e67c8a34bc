//! TLS above the [`Network`](crate::runtime::Network) trait, so that production and simulation run the same code.
//!
//! The files are read again for every handshake, as in etcd. If one of the files for a kind of connection is broken,
//! the previous content of all of them stays in use. Only a new revocation list applies nevertheless.

mod acceptor;
mod certificate;
mod checks;
mod credentials;
mod der;
mod dialer;
mod file;
mod identity;
mod member;
mod origin;
mod revocation;
mod set;
mod suites;
mod trust;
mod verifier;

pub use self::acceptor::{Accepted, Acceptor};
pub use self::credentials::Credentials;
pub use self::dialer::Dialer;
pub use self::file::FileError;
pub(crate) use self::member::MemberCredentials;
pub(crate) use self::suites::problems as suite_problems;
pub use self::verifier::server_verifier;

#[cfg(test)]
mod tests;
