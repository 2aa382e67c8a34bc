//! Lease commands and their outcomes.

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LeaseCommand {
    Grant(LeaseGrant),
    /// Deletes the lease and its keys.
    Revoke {
        id: i64,
    },
    /// Stores the remaining time of leases, so that a new leader does not start them again at their full TTL.
    Checkpoint(Vec<LeaseCheckpoint>),
}

/// A request to create a lease. The proposer has already chosen the id, and has raised the TTL to the minimum if it was
/// too short.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LeaseGrant {
    /// The lease id. It is never 0, which means "no lease".
    pub id: i64,
    /// Seconds until the lease expires without a renewal.
    pub ttl: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LeaseCheckpoint {
    pub id: i64,
    /// Remaining seconds; 0 means the full TTL.
    pub remaining_ttl: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseOutcome {
    Granted(LeaseGrant),
    Revoked { id: i64 },
    Checkpointed,
}
