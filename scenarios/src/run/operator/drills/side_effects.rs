//! Checks what the members report and log during a drill. The history has ended, so its checkers do not see that.

use std::collections::BTreeMap;

use detcd_node::observer::Observation;
use sim::cluster::Record;

use crate::plan::Drill;
use crate::run::cluster::members::Members;
use crate::run::operator::mistakes::{Checked, Trouble, require};

/// The number of records and warnings before a drill.
pub(super) struct Start {
    records: usize,
    warnings: BTreeMap<String, u64>,
}

impl Start {
    pub(super) fn now(members: &Members) -> Self {
        Self {
            records: members.cluster.observed().look_from(0, <[_]>::len),
            warnings: sim::log::warnings(),
        }
    }

    pub(super) fn check(self, members: &Members, drill: Drill) -> Checked {
        check_records(members.cluster.observed().records_from(self.records), drill)?;
        let mut warnings = sim::log::warnings();
        for (message, count) in &mut warnings {
            *count -= self.warnings.get(message).unwrap_or(&0);
        }
        warnings.retain(|_, count| *count > 0);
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
}

fn check_records(records: Vec<Record>, drill: Drill) -> Checked {
    let mut digests = BTreeMap::new();
    for Record { member, observation, .. } in records {
        match observation {
            Observation::Failed { reason } => {
                return Err(Trouble::Violation(format!("member {member} stops: {reason}")));
            }
            // A takeover uses the indexes after its database again.
            _ if drill == Drill::Takeover => {}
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
