//! After a liveness failure, checks whether the members had everything that they needed to recover. Recovery requires
//! that the members are a quorum, run on working disks and can reach each other, and that one of them has all committed
//! entries.
//!
//! The harness itself must repair disks and links. If it did not, the run says nothing about the store, and the check
//! panics. TigerBeetle's simulator makes the same checks before it reports a stuck run (vopr.md in its docs).

use std::collections::BTreeSet;

use detcd_node::observer::Observation;
use sim::cluster::Record;
use sim::disk::Faults;

use crate::run::cluster::members::Members;
use crate::run::cluster::quorum;

/// Returns `Ok` with the reason why the members of `core` could have served, or `Err` with the reason why they
/// could not.
///
/// # Panics
///
/// If the harness left a link between these members cut, or a fault on one of their disks.
pub(crate) fn could_recover(members: &Members, core: &BTreeSet<usize>) -> Result<String, String> {
    let told = quorum::reported_memberships(members);
    if let Some(other) = told.iter().find(|told| !told.is_held_by(core)) {
        return Err(format!("members {core:?} are not a quorum of {:?}", other.voters));
    }
    if let Some(down) = core.iter().find(|member| !members.is_up(**member)) {
        return Err(format!("member {down} is not running"));
    }
    let left = left_broken(members, core);
    assert!(left.is_none(), "{core:?} were not healed: {}", left.unwrap_or_default());
    let (waiting, able): (BTreeSet<usize>, _) =
        core.iter().partition(|member| members.may_await_leader(**member));
    if told.iter().any(|told| !told.is_held_by(&able)) {
        return Err(format!("the quorum needs founders {waiting:?}, which never knew a leader"));
    }
    let known = |record: &Record| match record.observation {
        Observation::Applied { index, .. } | Observation::SnapshotInstalled { index, .. } => {
            Some(index)
        }
        _ => None,
    };
    let committed = members.records().iter().filter_map(known).max().unwrap_or(0);
    let ends: Vec<_> = core
        .iter()
        .map(|member| (members.status(*member), *member))
        .map(|(status, member)| (status.durable.max(status.applied), member, status.term))
        .collect();
    let Some((end, holder, _)) = ends.iter().max().filter(|(end, ..)| *end >= committed) else {
        return Err(format!(
            "index {committed} is committed, but none of the members {core:?} has it"
        ));
    };
    let words: Vec<String> = ends
        .iter()
        .map(|(end, member, term)| format!("{member} (term {term}, log to {end})"))
        .collect();
    Ok(format!(
        "the healed members run on working disks, reach each other and form a quorum; member {holder} has \
         all entries up to index {end}, and the commit index is {committed}; members: {}",
        words.join(", ")
    ))
}

/// Describes a disk fault or a cut link among the members of `core` that the harness failed to repair. `None` if
/// there is none.
fn left_broken(members: &Members, core: &BTreeSet<usize>) -> Option<String> {
    let ill = core.iter().find(|member| {
        // Only active faults count. Corrupted data stays on the disk, but a member with corrupted data is not
        // required to serve.
        members.host(**member).disk().faults() != Faults::default()
    });
    if let Some(member) = ill {
        return Some(format!("the disk of member {member} still has a fault"));
    }
    let pairs = core.iter().flat_map(|from| core.iter().map(move |to| (*from, *to)));
    pairs
        .filter(|(from, to)| from != to)
        .find(|(from, to)| {
            !members.network().passes(members.host(*from).id(), members.host(*to).id())
        })
        .map(|(from, to)| format!("member {from} cannot reach member {to}"))
}
