//! The replicated part of leases: their TTLs and attached keys.
//!
//! The leader measures the remaining time outside this module, and proposes to [revoke](LeaseCommand::Revoke) a lease
//! that has expired. The list of a lease's keys is not stored. Each row names its lease, and a restart rebuilds the
//! lists from the rows. This module must give the same result on every member, so it depends on neither clocks nor
//! leadership.

mod apply;
mod command;
mod encoding;
mod permission_checks;
mod table;

pub use command::{LeaseCheckpoint, LeaseCommand, LeaseGrant, LeaseOutcome};
pub(crate) use encoding::{decode_lease, encode_lease};
pub use table::{Lease, LeaseTable};
