//! The gRPC service for other members, on the peer address.
//!
//! The service refuses requests of other clusters and removed members, and requests meant for another member. It passes
//! the rest to Raft ([`raft::inbound`](detcd_raft::inbound)), to the leader-only components, or to the replica. It
//! never calls openraft directly and serves no clients.

mod admission;
mod append_requests;
mod callers;
mod receive_snapshot;
mod routes;
mod service;

pub use self::callers::Callers;
pub use self::routes::handler;
pub use self::service::{PeerService, Served};
