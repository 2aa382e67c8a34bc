//! Converts between wire types and the machine's types: requests, responses, and commands as stored in the log.
//!
//! The functions have no side effects. Requests must already have passed `api::validate`.

mod alarm;
mod auth;
mod cluster;
mod command;
mod lease;
mod outcome;
mod request;
mod response;

pub(crate) use self::alarm::{alarm_command, alarm_response, kind_name, kind_of};
pub(crate) use self::auth::{
    role_grant_permission, role_revoke_permission, user_grant_role, user_revoke_role,
};
pub(crate) use self::command::{DecodeError, decode_command, encode_command};
pub(crate) use self::outcome::{outcome_from_peer, outcome_to_peer};
pub(crate) use self::request::{compact, delete_range, put, range, txn};
pub(crate) use self::response::{
    compact_response, delete_range_response, put_response, txn_response,
};

/// Maximum nesting depth of transactions, including the outermost one. Protobuf decoders accept 100 levels of nested
/// messages, and each transaction uses two levels. This leaves 20 levels for the messages around the outermost
/// transaction and inside the innermost one.
pub(crate) const TXN_DEPTH_MAX: usize = 40;
