//! Expires and renews leases.
//!
//! The set of leases is replicated ([`detcd_machine`]), but only the leader measures their remaining time. It uses its
//! monotonic clock, and proposes to revoke expired leases. `ExpiryQueue` holds the deadlines and decides what to do.
//! [`Deadlines`] shares the expiry queue with the applier, which reports grants and revocations. [`Lessor`] carries out
//! the decisions: it revokes leases, makes checkpoints and renews leases.
//!
//! An acknowledged renewal survives a change of the leader. The leader acknowledges a renewal only after a quorum has
//! confirmed its leadership, and the next leader restarts the TTL of every lease. For a lease with a checkpoint (a
//! replicated remaining TTL), the next leader would restart only that shorter time. So the leader clears the checkpoint
//! before it acknowledges the renewal.
//! The only member of a cluster needs no confirmation.
//!
//! A revocation is only proposed in the term in which it was decided, so a decision of a former leader is never
//! executed.
//!
//! Callers handle gRPC and check permissions.

mod deadlines;
mod expiry;
mod lessor;
mod pacing;
mod renew;

pub use self::deadlines::Deadlines;
pub use self::lessor::Lessor;
pub use self::renew::TimeToLive;
