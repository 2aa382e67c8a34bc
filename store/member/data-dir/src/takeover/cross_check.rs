//! Determines the members of an etcd cluster at the last applied entry.
//!
//! No single source is reliable. The database's bucket `members` keeps former members after a restore by etcd 3.4, and
//! shows promoted members as learners in 3.5. The database's `confState` is missing in 3.4, and describes the old
//! cluster after a restore. The log has gaps. So the members are derived as etcd does at its start, from a snapshot and
//! the changes in the log, and the result is compared with the other sources.

use std::collections::BTreeSet;

use detcd_api::raftpb::{ConfChange, ConfChangeType};
use detcd_etcd_format::log::{History, Voting};
use detcd_etcd_format::{FileMember, FileMembership, RaftSnapshot};

use super::members::Members;
use super::{Folders, TakeoverError, source};

/// What etcd's database says.
pub(super) struct Stored<'a> {
    pub(super) membership: &'a FileMembership,
    pub(super) conf_state: Option<&'a Voting>,
}

/// The members according to the log.
struct Replayed {
    members: Members,
    /// Whether the replay began with the data from which etcd 3.5 builds its member list: the first entry, or a v2
    /// store that agrees with Raft.
    is_etcds_view: bool,
}

pub(super) fn members(
    folders: &Folders,
    stored: &Stored<'_>,
    history: &History,
) -> Result<Members, TakeoverError> {
    for record in history.snapshots() {
        let Some(changes) = history.changes_after(record.index) else { continue };
        let recorded = |voting| RaftSnapshot { voting, members: Vec::new(), removed: Vec::new() };
        let file = source::raft_snapshot(folders, record.term, record.index)?;
        if let Some(snapshot) = file.or_else(|| record.voting.clone().map(recorded)) {
            return decide(stored, Some(replay(stored, snapshot, &changes)?));
        }
    }
    let empty =
        RaftSnapshot { voting: Voting::default(), members: Vec::new(), removed: Vec::new() };
    let replayed = history.changes_after(0).map(|changes| replay(stored, empty, &changes));
    decide(stored, replayed.transpose()?)
}

fn replay(
    stored: &Stored<'_>,
    snapshot: RaftSnapshot,
    changes: &[&ConfChange],
) -> Result<Replayed, TakeoverError> {
    let RaftSnapshot { voting, members: listed, removed } = snapshot;
    let is_etcds_view = Voting::of(&listed) == voting;
    let member = |id: &u64| {
        let known = listed.iter().chain(&stored.membership.members).find(|known| known.id == *id);
        let peer_urls = known.map(|known| known.peer_urls.clone()).unwrap_or_default();
        FileMember {
            id: *id,
            peer_urls,
            is_learner: voting.learners.contains(id),
            ..FileMember::default()
        }
    };
    let mut members = Members::new(voting.ids().map(member).collect(), removed);
    for change in changes.iter().filter(|change| !is_surplus_learner(stored, change, changes)) {
        members.apply(change).map_err(|error| TakeoverError::Members(error.to_string()))?;
    }
    Ok(Replayed { members, is_etcds_view })
}

/// Whether `change` adds a learner that has left no other trace. etcd rejects learners beyond `--max-learners`, and
/// that flag is not in the log.
fn is_surplus_learner(stored: &Stored<'_>, change: &ConfChange, changes: &[&ConfChange]) -> bool {
    let id = change.node_id;
    let adds_learner = |it: &ConfChange| it.r#type() == ConfChangeType::ConfChangeAddLearnerNode;
    adds_learner(change)
        && changes.iter().all(|other| other.node_id != id || adds_learner(other))
        && !stored.membership.members.iter().any(|member| member.id == id)
        && !stored.conf_state.is_some_and(|voting| voting.ids().any(|known| *known == id))
}

fn decide(stored: &Stored<'_>, replayed: Option<Replayed>) -> Result<Members, TakeoverError> {
    let FileMembership { members: listed, removed, .. } = stored.membership;
    let bucket = Voting::of(listed);
    let database_agrees = stored.conf_state == Some(&bucket);
    let logged = replayed.as_ref().map(|replayed| replayed.members.voting());
    let confirmed = match replayed {
        None => database_agrees.then(|| Members::new(listed.clone(), Vec::new())),
        Some(Replayed { members, is_etcds_view }) => {
            let has_second_source =
                logged.as_ref() == Some(&bucket) || logged.as_ref() == stored.conf_state;
            (has_second_source || (is_etcds_view && !database_agrees)).then_some(members)
        }
    };
    let Some(mut members) = confirmed else {
        return Err(TakeoverError::Members(format!(
            "the files disagree: the log and the snapshots have {}, the database lists {}, and its \
             confState has {}",
            describe(logged.as_ref()),
            describe(Some(&bucket)),
            describe(stored.conf_state),
        )));
    };
    members.complete(listed, removed);
    Ok(members)
}

fn describe(voting: Option<&Voting>) -> String {
    let list =
        |ids: &BTreeSet<u64>| ids.iter().map(|id| format!("{id:x}")).collect::<Vec<_>>().join(" ");
    voting.map_or("no members".to_owned(), |voting| {
        format!(
            "the voters [{}] and the learners [{}]",
            list(&voting.voters),
            list(&voting.learners)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(id: u64) -> FileMember {
        FileMember { id, peer_urls: vec![format!("http://m{id}:2380")], ..FileMember::default() }
    }

    fn voting(ids: &[u64]) -> Voting {
        Voting { voters: ids.iter().copied().collect(), ..Voting::default() }
    }

    /// The voters that the takeover chooses; `None` if it refuses.
    fn chosen(
        log: Option<(&[u64], bool)>,
        bucket: &[u64],
        conf_state: Option<&[u64]>,
    ) -> Option<Vec<u64>> {
        let all = |ids: &[u64]| ids.iter().copied().map(member).collect();
        let membership = FileMembership { members: all(bucket), ..FileMembership::default() };
        let conf_state = conf_state.map(voting);
        let stored = Stored { membership: &membership, conf_state: conf_state.as_ref() };
        let replayed = log.map(|(ids, is_etcds_view)| Replayed {
            members: Members::new(all(ids), Vec::new()),
            is_etcds_view,
        });
        decide(&stored, replayed).ok().map(|members| members.voting().voters.into_iter().collect())
    }

    #[test]
    fn the_members_need_a_second_source() {
        let (real, other): (&[u64], &[u64]) = (&[1, 2], &[1, 2, 3]);
        let accepted = Some(real.to_vec());
        assert_eq!(chosen(Some((real, false)), real, Some(other)), accepted);
        assert_eq!(chosen(Some((real, false)), other, Some(real)), accepted);
        assert_eq!(chosen(Some((real, true)), other, None), accepted);
        assert_eq!(chosen(None, real, Some(real)), accepted);
        assert_eq!(chosen(Some((real, false)), other, None), None);
        assert_eq!(chosen(Some((real, true)), other, Some(other)), None);
        assert_eq!(chosen(None, real, None), None);
        assert_eq!(chosen(None, real, Some(other)), None);
    }
}
