//! Converts between wire types and the machine's types: requests, responses, and commands as stored in the log.
//!
//! The functions have no side effects. Requests must already have passed the server's validation.

mod alarm;
mod auth;
mod cluster;
mod command;
mod lease;
pub mod messages;
mod outcome;
mod record_error;
pub mod redact;
mod rejection;
mod request;
mod response;

pub use self::alarm::{alarm_command, alarm_response, kind_name, kind_of};
pub use self::auth::{
    role_grant_permission, role_revoke_permission, user_grant_role, user_revoke_role,
};
pub use self::command::{DecodeError, decode_command, encode_command};
pub use self::outcome::{Answer, outcome_from_peer, outcome_to_peer};
pub use self::record_error::RecordError;
pub use self::rejection::{auth_rejection, rejection};
pub use self::request::{compact, delete_range, put, range, txn};
pub use self::response::{compact_response, delete_range_response, put_response, txn_response};

/// Maximum nesting depth of transactions, including the outermost one. Protobuf decoders accept 100 levels of nested
/// messages, and each transaction uses two levels. This leaves 20 levels for the messages around the outermost
/// transaction and inside the innermost one.
pub const TXN_DEPTH_MAX: usize = 40;

/// Maximum TTL of a lease in seconds.
pub const LEASE_TTL_MAX: i64 = 9_000_000_000;
