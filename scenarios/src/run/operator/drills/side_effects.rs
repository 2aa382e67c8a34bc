//! Checks what the members report and log during a drill. The history has ended, so its checkers do not see that.

use std::collections::BTreeMap;

use detcd_node::observer::Observation;
use sim::cluster::Record;

use crate::plan::Drill;
use crate::run::operator::mistakes::{Checked, Trouble, require};

/// Parts of the warnings about a peer's messages.
const REFUSALS: [&str; 4] =
    ["ID mismatch", "rejected Raft message", "receiving a snapshot", BROKEN_RULES.0];
/// A member limits this warning separately for each of its reasons. Twelve reasons concern requests.
const BROKEN_RULES: (&str, u64) = ("a member broke Raft's rules", 12);

fn warnings_since(before: &BTreeMap<String, u64>) -> BTreeMap<String, u64> {
    let mut warnings = sim::log::warnings();
    for (message, count) in &mut warnings {
        *count -= before.get(message).unwrap_or(&0);
    }
    warnings.retain(|_, count| *count > 0);
    warnings
}

/// A peer that repeats its mistakes does not fill the log.
pub(super) fn check_repeats(before: &BTreeMap<String, u64>) -> Checked {
    let is_refusal = |(message, _): &(String, u64)| REFUSALS.iter().any(|it| message.contains(it));
    warnings_since(before).into_iter().filter(is_refusal).try_for_each(|(message, count)| {
        let count_max = if message == BROKEN_RULES.0 { BROKEN_RULES.1 } else { 1 };
        require(count <= count_max, || format!("members log {message} {count} times"))
    })
}

/// `before` has the warnings from before the drill.
pub(super) fn check_warnings(before: &BTreeMap<String, u64>, drill: Drill) -> Checked {
    let warnings = warnings_since(before);
    match drill {
        Drill::Idle | Drill::Latency | Drill::Monitoring | Drill::Pages => {
            require(warnings.is_empty(), || format!("a healthy member logs {warnings:?}"))
        }
        Drill::Degraded => require(warnings.contains_key("a member does not answer"), || {
            format!("no member warns of the dead follower, only of {warnings:?}")
        }),
        _ => Ok(()),
    }
}

fn check_stops(records: &[Record]) -> Checked {
    records.iter().try_for_each(|Record { member, observation, .. }| match observation {
        Observation::Failed { reason } => {
            Err(Trouble::Violation(format!("member {member} stops: {reason}")))
        }
        _ => Ok(()),
    })
}

pub(super) fn check_records(records: Vec<Record>, drill: Drill) -> Checked {
    check_stops(&records)?;
    // These drills replace the files of members, run several clusters, or forge messages.
    if matches!(
        drill,
        Drill::Takeover
            | Drill::DamagedFiles
            | Drill::Discovery
            | Drill::Divergence
            | Drill::Forgeries
            | Drill::Lineages
            | Drill::Splits
    ) {
        return Ok(());
    }
    let mut digests = BTreeMap::new();
    for Record { member, observation, .. } in records {
        match observation {
            Observation::Applied { index, digest, .. }
            | Observation::Restored { index, digest, .. }
            | Observation::SnapshotInstalled { index, digest, .. } => {
                require(*digests.entry(index).or_insert(digest) == digest, || {
                    format!("member {member} has another state at index {index}")
                })?;
            }
            _ => {}
        }
    }
    Ok(())
}
