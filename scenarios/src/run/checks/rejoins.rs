//! Checks that members with lost or damaged data rejoin, and that their forgotten promises no longer matter.

use std::time::Duration;

use detcd_node::observer::Observation;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::cluster::Record;

use super::liveness::Liveness;
use crate::run::cluster::members::Members;
use crate::run::faults::fault_log::{FaultRecord, Outage};
use crate::run::faults::machine_faults::lose_disk;
use crate::workload::published_member;

const POLL: Duration = Duration::from_millis(100);

impl Liveness {
    /// Starts the stopped members as a supervisor would, and waits until they serve.
    pub(crate) async fn rejoins(&self, deadline: Duration) -> Option<()> {
        let members = &self.members;
        loop {
            note(members);
            let mut waiting: Vec<usize> = members.all().collect();
            waiting.retain(|it| {
                !members.status(*it).is_removed() && members.cluster.look(*it, 0).is_none()
            });
            if self.world.true_time() + self.limit / 2 >= deadline {
                waiting.iter().for_each(|member| erase_if_unnamed(members, *member));
            }
            waiting.iter().for_each(|member| members.processes.restart(*member));
            // A member stays down if it could not notice its loss.
            waiting.retain(|member| members.is_up(*member));
            if waiting.is_empty() {
                return Some(());
            }
            if self.world.true_time() >= deadline {
                return self
                    .missed("liveness: rejoin", format!("the members {waiting:?} do not serve"));
            }
            SimRuntime::sleep(POLL).await;
        }
    }
}

/// Erases the damaged disk of a member that has never published its name, as the manual advises. A leader cannot tell
/// such files from those of an earlier cluster with the same flags.
fn erase_if_unnamed(members: &Members, member: usize) {
    let publishes = |record: &Record| publishes(record, members.id(member));
    if members.disks.is_damaged(member)
        && !members.disks.is_lost(member)
        && members.is_up(member)
        && !members.any_record(publishes)
    {
        lose_disk(members, member);
    }
}

fn publishes(record: &Record, id: Option<u64>) -> bool {
    matches!(&record.observation, Observation::Applied { command, .. } if id.is_some() && published_member(command) == id)
}

/// Counts the members that serve again as intact, so that the next one may lose its disk.
pub(crate) fn note(members: &Members) {
    for member in members.all().filter(|it| !members.roster.has_successor(*it)) {
        if members.is_up(member) && members.cluster.look(member, 0).is_some() {
            members.disks.has_rejoined(member);
        }
    }
}

/// Whether the member starts with an applied entry that was created after its last part in Raft.
pub(crate) fn is_fresh(start: &Record, records: &[Record]) -> bool {
    let Observation::Started { applied, last_term: term, vote, .. } = start.observation else {
        return false;
    };
    let is_promise = |it: &&Record| {
        use Observation::{Acknowledged, Appended, Voted};
        it.member == start.member
            && it.time < start.time
            && matches!(it.observation, Appended { .. } | Voted { .. } | Acknowledged { .. })
    };
    let is_creation = |it: &&Record| matches!(it.observation, Observation::Appended { last, last_term, .. } if last >= applied && last_term == term);
    let time = |record: &Record| record.time;
    vote.is_some_and(|vote| vote.term >= term)
        && records.iter().find(is_creation).map(time) > records.iter().rfind(is_promise).map(time)
}

/// The first start after a lost disk whose state is not [fresh](is_fresh).
pub(crate) fn first_stale(
    records: &[Record],
    faults: &[FaultRecord],
) -> Option<(Duration, String)> {
    faults.iter().find_map(|fault| {
        let member = fault.member.filter(|_| fault.outage == Some(Outage::DiskLoss))?;
        let mut later = records.iter().filter(|it| it.member == member && it.time > fault.from);
        let start = later.find(|it| matches!(it.observation, Observation::Started { .. }))?;
        let has_state = matches!(start.observation, Observation::Started { applied: 1.., .. });
        let problem = "rejoins without a vote, or with a state from before its loss";
        (has_state && !is_fresh(start, records))
            .then(|| (start.time, format!("member {member} {problem}")))
    })
}

/// When `member` first started without its log, although it had already applied the entry with its name.
pub(crate) fn first_empty_start(records: &[Record], member: usize, id: u64) -> Option<Duration> {
    use Observation::{Applied, Durable, SnapshotInstalled, Started};
    let index = |it: &Record| match it.observation {
        Applied { index, .. } | SnapshotInstalled { index, .. } => Some(index),
        _ => None,
    };
    let published = index(records.iter().find(|it| publishes(it, Some(id)))?);
    let own = records.iter().filter(|it| it.member == member);
    let first_sync = own
        .clone()
        .find(|it| matches!(it.observation, Durable { index: 1.., .. } | SnapshotInstalled { .. }));
    // A follower may apply entries before it syncs them. So an empty log is legal after a power loss before the
    // first sync, but the vote must survive.
    let is_loss = |it: &&Record| match it.observation {
        Started { applied: 0, last_log: 0, vote, .. } => {
            vote.is_none() || first_sync.is_some_and(|sync| sync.time < it.time)
        }
        _ => false,
    };
    own.skip_while(|it| index(it) < published).find(is_loss).map(|it| it.time)
}

#[cfg(test)]
mod tests {
    use detcd_api::peer;
    use detcd_node::observer::Vote;

    use super::*;
    use crate::run::test_records::{applied, record, started};

    /// Member 1 has the id 1. It applies the name of `published`, and starts without a log at the time 3.
    fn is_refused(published: u64, stored_at: u64, has_vote: bool) -> bool {
        let name = peer::MemberAttributes { id: published, name: "n".into(), ..Default::default() };
        let publication = applied(9, 1, peer::command::Command::MemberAttributes(name));
        let stored = Observation::Durable { index: 9, term: 1, reach: Default::default() };
        let mut start = started([0; 3], 0);
        if let Observation::Started { vote, .. } = &mut start {
            *vote = has_vote.then_some(Vote { term: 1, candidate: 0, committed: false });
        }
        let mut records = [record(1, publication), record(stored_at, stored), record(3, start)];
        records.sort_by_key(|it| it.time);
        first_empty_start(&records, 1, 1).is_some()
    }

    #[test]
    fn a_member_with_a_name_may_lose_only_entries_that_it_has_not_synced() {
        assert!(is_refused(1, 0, true) && is_refused(1, 2, true) && is_refused(1, 4, false));
        assert!(!is_refused(2, 2, false) && !is_refused(1, 4, true));
    }
}
