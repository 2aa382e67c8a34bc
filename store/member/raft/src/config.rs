//! openraft's settings: when it takes snapshots and purges the log, and how it elects and replicates.

use detcd_config::Config as MemberConfig;
use openraft::{Config, SnapshotPolicy};

use crate::election_timing::timers;

/// openraft's configuration for a member.
pub fn config(member: &MemberConfig) -> Config {
    Config {
        cluster_name: member.initial_cluster_token.clone(),

        snapshot_policy: SnapshotPolicy::LogsSinceLast(member.snapshot_count),
        max_in_snapshot_log_to_keep: member.snapshot_catchup_entries,
        purge_batch_size: 64,
        install_snapshot_timeout: 10 * member.election_timeout_ms,

        enable_pre_vote: Some(true),
        // By default, a restarted leader begins a higher term at once, without a pre-vote. That would disturb a leader
        // that the others have elected meanwhile.
        enable_leader_restore: Some(false),

        // A follower whose disk was rolled back receives the lost entries again. Otherwise openraft would panic.
        allow_log_reversion: Some(true),
        max_payload_entries: 512,
        backoff: Some("50ms 100ms ...1s".to_owned()),
        ..timers(member)
    }
}
