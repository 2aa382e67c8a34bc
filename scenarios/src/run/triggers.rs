//! Executes the step `await`, which lets a fault hit a member at an event instead of a time.

use std::time::Duration;

use detcd_node::observer::Observation;
use jepsen_like::history::LeaseChange;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::Record;

use super::steps::Steps;
use crate::step::Trigger;
use crate::workload::{is_compaction, lease_change};

impl Steps {
    pub(super) async fn await_event(&self, trigger: Trigger, name: &str, within: Duration) {
        let observed = self.members.cluster.observed();
        let is_wanted = |record: &Record| is_meant(trigger, &record.observation);
        let next = async {
            match trigger {
                Trigger::HistoryRead => observed.next_history_read().await,
                _ => observed.next(is_wanted).await.member,
            }
        };
        if let Ok(member) = SimRuntime::timeout(within, next).await {
            self.members.log.note(&format!("awaited {} of member {member}", trigger.name()));
            self.selector.remember(name, member);
        } else {
            self.members.steps.skip_current(format!("no {} happened in time", trigger.name()));
            self.selector.forget(name);
        }
    }
}

fn is_meant(trigger: Trigger, observation: &Observation) -> bool {
    match (trigger, observation) {
        (Trigger::Candidacy, Observation::Role { is_candidate, .. }) => *is_candidate,
        (Trigger::Election, Observation::Role { is_leader, .. }) => *is_leader,
        (Trigger::JointConsensus, Observation::Membership { voters, .. }) => voters.len() > 1,
        (Trigger::Compaction, Observation::Applied { command, .. }) => is_compaction(command),
        (Trigger::LeaseEnd, Observation::Applied { command, .. }) => {
            lease_change(command).is_some_and(|(_, change)| change != LeaseChange::Granted)
        }
        (Trigger::Start, Observation::Started { .. })
        | (Trigger::Vote, Observation::Voted { .. })
        | (Trigger::Append, Observation::Appended { .. })
        | (Trigger::Commit, Observation::Committed { .. })
        | (Trigger::Truncation, Observation::Truncated { .. })
        | (Trigger::Snapshot, Observation::SnapshotBuilt { .. })
        | (Trigger::Installation, Observation::SnapshotInstalled { .. })
        | (Trigger::Purge, Observation::Purged { .. })
        | (Trigger::ReadRound, Observation::ReadBegun) => true,
        _ => false,
    }
}
