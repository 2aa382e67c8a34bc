//! The gRPC service for other members, on the peer address.
//!
//! The service refuses requests meant for another cluster or member. It passes the rest to Raft
//! ([`raft::inbound`](crate::raft::inbound)), to the leader-only components, or to the replica. It never calls openraft
//! directly and serves no clients.

mod receive_snapshot;
mod recipient_check;
mod routes;
mod service;

pub(crate) use self::routes::handler;
pub use self::service::{PeerService, Served};
