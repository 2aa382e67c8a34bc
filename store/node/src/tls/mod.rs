//! TLS on top of the [`Network`](crate::runtime::Network) trait, so that production and simulation run the same code.
//!
//! As in etcd, the files are reread for every handshake. The client files and the peer files are each reloaded as a
//! set: if one file is invalid, the whole previous set stays in use. The exception is a new revocation list, which
//! takes effect even if another file is invalid.

mod acceptor;
mod certificate;
mod checks;
mod credentials;
mod der;
mod dialer;
mod file;
mod identity;
mod member;
mod peer_address;
mod revocation;
mod rustls_configs;
mod trust;
mod verifier;

pub use self::acceptor::{Accepted, Acceptor};
pub use self::certificate::expiry;
pub use self::credentials::Credentials;
pub use self::dialer::Dialer;
pub use self::file::FileError;
pub(crate) use self::member::MemberCredentials;
pub use self::verifier::server_verifier;

#[cfg(test)]
mod tests;
