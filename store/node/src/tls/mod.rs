//! TLS on top of the [`Network`](crate::runtime::Network) trait, so that production and simulation run the same code.
//!
//! As in etcd, the files are read again for every handshake. The client files and the peer files each form a group. If
//! one file is invalid, its whole group keeps its previous content, except that a new revocation list still takes
//! effect.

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
pub use self::credentials::Credentials;
pub use self::dialer::Dialer;
pub use self::file::FileError;
pub(crate) use self::member::MemberCredentials;
pub use self::verifier::server_verifier;

#[cfg(test)]
mod tests;
