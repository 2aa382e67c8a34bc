//! The etcd v3 API: messages, services, error table, and a client for any gRPC channel.
//!
//! ```
//! use detcd_api::Error;
//! use detcd_api::etcdserverpb::RangeRequest;
//!
//! let request = RangeRequest { limit: 10, ..RangeRequest::between("a", "b") };
//! assert_eq!(request.range_end, "b");
//!
//! let status = tonic::Status::unavailable("etcdserver: no leader");
//! assert_eq!(Error::from_status(&status), Some(Error::NoLeader));
//! ```
//!
//! The `.proto` files in `proto/` were written for this project. Their names and numbers are etcd's, because they are
//! the wire contract. Servers and clients share this package, so it contains no request handling and no transport.
//!
//! The generated code is committed, so builds need no code generator. A test fails if the generated code is outdated.
//! This command updates it: `DETCD_REGENERATE=1 cargo test -p detcd-api --test generated`.

mod client;
pub mod codec;
mod error;
mod generated;
mod grouping;
mod requests;
mod verbatim;

/// The encoded `FileDescriptorSet` of all `.proto` files, without comments.
pub const DESCRIPTORS: &[u8] = include_bytes!("generated/descriptors.bin");

pub use self::client::{Client, MESSAGE_BYTES_MAX};
pub use self::error::Error;
pub use self::generated::detcd::peer::v1 as peer;
pub use self::generated::grpc::health::v1 as health;
pub use self::generated::{
    authpb, etcdserverpb, leasepb, membershippb, mvccpb, raftpb, snappb, v3electionpb, v3lockpb,
    walpb,
};
pub use self::grouping::Grouping;
pub use self::verbatim::Verbatim;
