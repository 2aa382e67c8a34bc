//! Limits the load that expiring leases put on the cluster.

use std::time::Duration;

/// Interval between checks for expired leases.
pub(super) const TICK: Duration = Duration::from_millis(500);

/// Maximum number of revocations in one batch. Checkpoints get their turn between batches.
pub(super) const REVOKES_PER_BATCH_MAX: usize = 500;

/// Maximum number of concurrent revocations. A client's write waits behind at most this many, which fill half of
/// one message to a follower. With commits of 15 ms, 20,000 revocations take 1.2 seconds.
pub(super) const REVOKES_IN_FLIGHT_MAX: usize = 250;

/// Delay before a failed revocation is proposed again.
pub(super) const REVOKE_RETRY: Duration = Duration::from_secs(3);

/// Maximum number of leases in one checkpoint command.
pub(super) const CHECKPOINT_LEASES_MAX: usize = 1000;

/// With at least this many leases, a new leader spreads their deadlines over time.
const CROWD: usize = 1000;

/// When a new leader spreads out the deadlines, at most this many leases expire per second. This is etcd's rate.
/// The leader could revoke them faster, but their clients all have to reconnect before they can renew.
const CROWD_PER_SECOND: u32 = 750;

/// Returns the deadlines of a new leader's leases, relative to now: the remaining time of each lease plus `extension`.
///
/// Clients cannot renew during an outage, so many leases could expire at once. With at least `CROWD` leases, the
/// deadlines are therefore spread out. Spreading only ever postpones a deadline.
pub(super) fn deadlines(
    left: impl IntoIterator<Item = (i64, Duration)>,
    extension: Duration,
) -> Vec<(i64, Duration)> {
    let mut leases: Vec<(i64, Duration)> =
        left.into_iter().map(|(id, left)| (id, left.saturating_add(extension))).collect();
    if leases.len() < CROWD {
        return leases;
    }
    leases.sort_by_key(|(id, left)| (*left, *id));
    let gap = Duration::from_secs(1) / CROWD_PER_SECOND;
    let mut earliest = Duration::ZERO;
    for (_, left) in &mut leases {
        *left = (*left).max(earliest);
        earliest = left.saturating_add(gap);
    }
    leases
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn few_leases_get_their_time_and_the_extension() {
        let given = deadlines([(1, 5 * SECOND), (2, 2 * SECOND)], SECOND);
        assert_eq!(given, [(1, 6 * SECOND), (2, 3 * SECOND)]);
    }

    #[test]
    fn many_deadlines_are_spread_so_that_clients_have_time_to_renew() {
        let crowd = (0..2_000).map(|id| (id, 2 * SECOND)).chain([(9_999, 60 * SECOND)]);
        let given = deadlines(crowd, SECOND);
        assert_eq!(given.len(), 2_001);
        assert_eq!(given[0], (0, 3 * SECOND));
        assert_eq!(given[2_000], (9_999, 61 * SECOND));
        for window in given.windows(751) {
            assert!(window[750].1 - window[0].1 >= SECOND.mul_f64(0.999), "{window:?}");
        }
        let last = given[1_999].1;
        assert!(last > 5 * SECOND && last < 6 * SECOND, "{last:?}");
    }
}
