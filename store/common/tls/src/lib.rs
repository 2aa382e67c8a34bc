//! TLS on top of the [`Network`](detcd_runtime::Network) trait, so that production and simulation run the same code.
//!
//! As in etcd, the files are reread for every handshake. The client files and the peer files are each reloaded as a
//! set: if one file is invalid, the whole previous set stays in use. The exception is a new revocation list, which
//! takes effect even if another file is invalid.

mod acceptor;
mod checks;
mod credentials;
mod dialer;
mod file;
mod identity;
mod member;
mod peer_address;
mod rehearsal;
mod revocation;
mod rustls_configs;
mod server_name;
mod signatures;
mod trust;
mod verifier;
pub mod x509;

pub use self::acceptor::{Accepted, Acceptor};
pub use self::credentials::Credentials;
pub use self::dialer::Dialer;
pub use self::file::FileError;
pub use self::identity::{PairError, certified_key};
pub use self::member::MemberCredentials;
pub use self::rehearsal::rehearse;
pub use self::rustls_configs::client_config;
pub use self::server_name::server_name;
pub use self::trust::expiry;
pub use self::verifier::{blind_verifier, server_verifier, system_verifier};

#[cfg(test)]
mod tests;
