//! The gRPC service for other members, on the peer address.
//!
//! The service checks the sender and the recipient of each request. Then it passes the request to Raft
//! ([`raft::inbound`](crate::raft::inbound)), to the leader-only components, or to the replica. It never calls openraft
//! directly and serves no clients.

mod addressee;
mod receive_snapshot;
mod service;

pub use self::service::{PeerService, Served};
