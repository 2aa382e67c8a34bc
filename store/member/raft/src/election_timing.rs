//! Derives openraft's timers from `--heartbeat-interval` and `--election-timeout`.

use detcd_config::Config as MemberConfig;
use openraft::Config;

/// openraft's defaults with the member's timers.
///
/// In openraft, a follower that hears no heartbeat starts an election after its leader lease (= `election_timeout_max`)
/// plus a random time between `election_timeout_min` and `election_timeout_max`. With `T = --election-timeout`, the
/// minimum is 0.3 T and the maximum is 0.6 T, so an election starts after 0.9 T to 1.2 T. An outage is therefore no
/// longer than in etcd, which waits for T to 2 T. The minimum is always longer than two heartbeat intervals.
///
/// The leader skips the heartbeat to a follower that has answered another request within a heartbeat interval. Under
/// write load, this avoids most heartbeats. The gap between two messages is then at most two heartbeat intervals plus
/// one tick of openraft.
pub(crate) fn timers(member: &MemberConfig) -> Config {
    let heartbeat = member.heartbeat_interval_ms;
    let min = (member.election_timeout_ms * 3 / 10).max(2 * heartbeat + 1);
    let max = (member.election_timeout_ms * 6 / 10).max(min + heartbeat);
    // The leader may skip a heartbeat if the follower has responded within the last `spared` ms; 0 disables skipping.
    // openraft requires that a follower hears from its leader within `election_timeout_min`, so `spared + heartbeat +
    // tick` must stay below `min`. `tick` is the period of openraft's timer.
    let tick = (heartbeat * 13 / 64).max(1);
    let spared = heartbeat.min((min - heartbeat).saturating_sub(tick + 1));
    Config {
        heartbeat_interval: heartbeat,
        heartbeat_min_interval: Some(spared),
        election_timeout_min: min,
        election_timeout_max: max,
        ..Config::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config;

    #[test]
    fn default_flags_give_a_valid_config_that_elects_no_later_than_etcd() {
        let raft = config(&MemberConfig::default()).validate().expect("the defaults are valid");
        assert_eq!((raft.election_timeout_min, raft.election_timeout_max), (300, 600));
        assert_eq!((raft.heartbeat_interval, raft.heartbeat_min_interval), (100, Some(100)));
        assert!(2 * raft.election_timeout_max <= 1_200);
    }

    #[test]
    fn extreme_but_allowed_flags_give_a_valid_config() {
        for (heartbeat, election) in [(1, 5), (100, 500), (10_000, 50_000), (1, 50_000)] {
            let member = MemberConfig {
                heartbeat_interval_ms: heartbeat,
                election_timeout_ms: election,
                ..MemberConfig::default()
            };
            config(&member).validate().expect("every allowed pair of flags maps to valid timers");
        }
    }
}
