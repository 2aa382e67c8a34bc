//! The client on tokio, which reconnects to any member of a cluster of detcd or etcd.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use detcd_client::Channel;
//! use detcd_client::api::etcdserverpb::PutRequest;
//!
//! let client = Channel::tcp(["127.0.0.1:2379", "127.0.0.1:22379"])?.client();
//! client.kv().put(PutRequest::new("k", "")).await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`recipes`] builds locks and elections on a [`Client`], and [`srv`] finds endpoints in DNS. The tools and the proxy
//! need more control than a [`Channel`] gives, so they use its parts: [`failover`] and [`tls`].

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "applications run on tokio, also in the simulator"
)]

mod channel;
mod endpoint;
pub mod failover;
mod health;
mod login;
pub mod recipes;
pub mod tls;

pub use detcd_api as api;
pub use detcd_runtime::ByteStream as Stream;
pub use detcd_srv as srv;

pub use self::channel::{Channel, OnResponse};
pub use self::endpoint::EndpointError;

/// The typed client of all services. [`Channel::client`] creates it.
pub type Client = detcd_api::Client<Channel>;
