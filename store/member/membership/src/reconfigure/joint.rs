//! Makes every change of the voters by joint consensus.
//!
//! openraft alone would add or remove one voter in a single step. Members of earlier releases expect both steps. A
//! removed member also learns of its removal from the first one.

use std::collections::{BTreeMap, BTreeSet};

use detcd_raft::{MemberNode, Membership, Raft, TypeConfig};
use detcd_runtime::Runtime;
use openraft::errors::{ClientWriteError, RaftError};
use openraft::membership::RaftMembershipEdit;
use openraft::raft::{ClientWriteResponse, Precondition};
use openraft::{ChangeMembers, EntryPayload};

/// A voter that loses its vote leaves the cluster instead of becoming a learner.
const RETAIN: bool = false;

pub(super) async fn change_membership<R: Runtime>(
    raft: &Raft<R>,
    steps: ChangeMembers<u64, MemberNode>,
) -> Result<
    ClientWriteResponse<TypeConfig<R>>,
    RaftError<TypeConfig<R>, ClientWriteError<TypeConfig<R>>>,
> {
    let in_force = raft.with_raft_state(|state| state.membership_state.effective().clone()).await?;
    let Some(joint) = joint(in_force.membership(), steps.clone()) else {
        return raft.change_membership(steps, RETAIN).await;
    };
    let follows =
        |last_membership_log_id| [Precondition::LastMembershipLogId { last_membership_log_id }];
    let entered =
        raft.append_membership(joint, EntryPayload::Blank, follows(*in_force.log_id())).await?;
    let keep_voters = ChangeMembers::AddVoterIds(BTreeSet::new());
    raft.change_membership_if(keep_voters, RETAIN, follows(Some(entered.log_id))).await
}

/// `None` if the voters stay, if joint consensus has begun, or if openraft will refuse the steps.
fn joint(old: &Membership, steps: ChangeMembers<u64, MemberNode>) -> Option<Membership> {
    let new = steps.apply(old, true).ok()?;
    let ([before], [after]) = (&old.get_joint_config()[..], &new.get_joint_config()[..]) else {
        return None;
    };
    if before == after || after.is_empty() {
        return None;
    }
    let changed = before.symmetric_difference(after).count();
    assert_eq!(changed, 1, "a step changes the voters from {before:?} to {after:?}");
    let nodes: BTreeMap<_, _> = new.nodes().map(|(id, node)| (*id, node.clone())).collect();
    Membership::new(vec![before.clone(), after.clone()], nodes).ok()
}
