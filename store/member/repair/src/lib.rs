//! Finds lost, damaged and diverged data, and replaces it from the other members.
//!
//! `comparison` finds data that differs. The page docs/internals/disks.md explains all rules together.
//! A damaged block needs only its rows (`rows`). After any other loss, the member rejoins under its old id:
//!
//! 1. The member stays out of Raft, and offers a random token at its peer URL (`wait`).
//! 2. The leader fetches the token from the registered URL, and then commits the member's next generation, the
//!    barrier (`leader`).
//! 3. The leader sends a snapshot that covers the barrier. The member sets its files aside, stores the snapshot, and
//!    abstains in the snapshot's term (`replace`).
//!
//! # Why the forgotten promises do no harm
//!
//! The member has made all its promises before the barrier existed, and a quorum without the member has stored the
//! barrier. So the snapshot has every acknowledged entry that can still be committed. A candidate with a forgotten
//! vote lacks the barrier. It needs a vote from that quorum, and cannot get one for a later term than the barrier's.
//! If the old files return, they have the earlier generation, and so count for nothing.

mod calls;
mod comparison;
mod divergence;
mod leader;
mod marker;
mod progress;
mod replace;
mod retries;
mod rows;
mod service;
mod set_aside;
mod wait;

use detcd_config::Config;

#[expect(deprecated, reason = "the path must stay")]
pub use self::calls::all_wait;
pub use self::comparison::{Comparison, Parts as ComparisonParts};
#[expect(deprecated, reason = "the path must stay")]
pub use self::divergence::outvoted;
pub use self::leader::serve_rejoins;
pub use self::marker::{Marker, Stage, request};
pub use self::progress::RejoinProgress;
pub use self::retries::reclaiming;
pub use self::service::RepairService;
pub use self::wait::{Outcome, Rejoin};

/// Whether a starting member may wait for other members. `--force-new-cluster` declares them lost.
pub fn is_enabled(config: &Config) -> bool {
    config.self_repair && !config.force_new_cluster
}
