//! Checks that a lease keeps the remaining time of its last checkpoint across leader changes.
//!
//! If a leader forgets a checkpoint, the lease expires late. Most runs end before that, so this check reads the log.

use std::collections::BTreeMap;
use std::time::Duration;

use detcd_api::peer::{self, command::Command};
use detcd_node::observer::Observation;
use jepsen_like::history::{History, LeaseRequest, Outcome, Request};
use prost::Message;
use sim::cluster::Record;

use crate::plan::ClusterPlan;

/// A new leader spreads out the deadlines of many leases, to 750 per second. Half of that allows for rounding.
const LEASES_PER_SECOND: i64 = 375;

/// Returns the lease id and the start time of each renewal that did not succeed. Such a renewal may have moved the
/// lease's deadline without a log entry.
pub(crate) fn unconfirmed_renewals(history: &History) -> Vec<(i64, Duration)> {
    let operations = history.operations().list.into_iter();
    let renewals = operations.filter_map(|it| match (it.request, it.outcome) {
        (Request::Lease(LeaseRequest::KeepAlive { id }), Outcome::Fail(_) | Outcome::Info(_)) => {
            Some((*id, Duration::from_micros(it.call)))
        }
        _ => None,
    });
    renewals.collect()
}

/// Returns the time and the description of the first checkpoint that gives a lease more time than the one before. A
/// successful renewal adds a checkpoint of 0, which clears the earlier one. Each `unconfirmed` renewal explains one gain.
pub(crate) fn first_gain(
    records: &[Record],
    mut unconfirmed: Vec<(i64, Duration)>,
    plan: &ClusterPlan,
) -> Option<(Duration, String)> {
    // A new leader adds an election timeout, but an interval passes before its first checkpoint. The actor
    // `settings` may shorten the interval to a second.
    let interval =
        plan.sizes.checkpoint_interval.unwrap_or(Duration::MAX).min(Duration::from_secs(1));
    let extension = plan.election_timeout.saturating_sub(interval).as_secs_f64().ceil() as i64;
    let (mut left, mut newest, mut grants) = (BTreeMap::new(), 0, 0);
    for record in records {
        let Observation::Applied { index, command, .. } = &record.observation else { continue };
        if *index <= newest {
            continue;
        }
        newest = *index;
        match peer::Command::decode(&command[..]).ok().and_then(|it| it.command) {
            Some(Command::LeaseGrant(grant)) => {
                left.remove(&grant.id);
                grants += 1;
            }
            Some(Command::LeaseCheckpoint(checkpoints)) => {
                let gain_max = extension + grants / LEASES_PER_SECOND;
                for lease in checkpoints.leases {
                    let (id, after) = (lease.id, lease.remaining_ttl);
                    let before = left.insert(id, after).unwrap_or(0);
                    let mut take_renewal = || {
                        unconfirmed
                            .extract_if(.., |(it, at)| *it == id && *at <= record.time)
                            .next()
                    };
                    if before > 0 && after > before + gain_max && take_renewal().is_none() {
                        let text = format!("lease {id} has {after} s left, after {before} s");
                        return Some((record.time, text));
                    }
                }
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::test_records::{applied, record};

    fn gains(election_seconds: u64, checkpoints: &[i64]) -> bool {
        gains_despite(&[], election_seconds, checkpoints)
    }

    fn gains_despite(
        unconfirmed: &[(i64, Duration)],
        election_seconds: u64,
        checkpoints: &[i64],
    ) -> bool {
        let entry = |(index, &remaining_ttl)| {
            let leases = vec![peer::lease_checkpoints::Lease { id: 7, remaining_ttl }];
            record(
                0,
                applied(index, 1, Command::LeaseCheckpoint(peer::LeaseCheckpoints { leases })),
            )
        };
        let election_timeout = Duration::from_secs(election_seconds);
        let plan = ClusterPlan { election_timeout, ..ClusterPlan::default() };
        let records = Vec::from_iter((1..).zip(checkpoints).map(entry));
        first_gain(&records, unconfirmed.to_vec(), &plan).is_some()
    }

    #[test]
    fn only_a_renewal_or_a_long_election_adds_time() {
        assert!(gains(1, &[9, 8, 9]) && gains(2, &[7, 9]));
        assert!(!gains(1, &[9, 8, 8, 0, 9]) && !gains(2, &[8, 9]));
    }

    #[test]
    fn only_an_earlier_renewal_of_the_same_lease_may_add_time_without_an_entry() {
        for (lease, second, is_found) in [(7, 0, false), (8, 0, true), (7, 1, true)] {
            let unconfirmed = [(lease, Duration::from_secs(second))];
            assert_eq!(gains_despite(&unconfirmed, 1, &[7, 9]), is_found, "{lease} at {second} s");
        }
        assert!(gains_despite(&[(7, Duration::ZERO)], 1, &[7, 9, 7, 9]));
    }
}
