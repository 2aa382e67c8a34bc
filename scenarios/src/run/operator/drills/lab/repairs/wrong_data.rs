//! Gives a member a wrong value with valid checksums.

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::compare::{CompareTarget, TargetUnion};
use detcd_api::etcdserverpb::*;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::super::damaged_files::{tables_of, with_tables};
use super::super::{Lab, put, wait};
use super::COMMIT_MS;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, require};

impl Lab {
    /// Restarts the member with a wrong value that has a valid checksum.
    async fn falsify(&self, member: usize, revision: i64) -> Checked {
        self.members.cluster.kill(member);
        let files = self.files(member);
        let mut tables = tables_of(&files).await?.without_sum();
        tables.edit(revision, |kv| kv.value = "wrong".into());
        self.members.may_stop(member, None);
        self.start_on(member, &with_tables(&files, &tables));
        Ok(())
    }

    /// Without a majority on either side, both members stop serving and keep their files.
    async fn await_dispute(&self, members: [usize; 2]) -> Checked {
        for pause in [0, 3_000] {
            wait(pause).await;
            for member in members {
                self.await_fence(member).await?;
                require(!self.has_set_aside(member), || {
                    format!("member {member} gives up its data during a dispute")
                })?;
            }
        }
        Ok(())
    }

    pub(super) async fn set_alarm(&self, member: usize, action: AlarmAction) -> Checked {
        let request = AlarmRequest {
            action: action.into(),
            member_id: self.id(member),
            alarm: AlarmType::Corrupt.into(),
        };
        succeed("an alarm", self.connect(1).await?.maintenance().alarm(request)).await.map(drop)
    }
}

/// A false alarm replaces nothing. A member with a wrong value is replaced, even if it leads, and the alarm ends.
pub(super) async fn outvoted(mut lab: Lab) -> Checked {
    let revision = put(&lab.ready().await?, "a", 10).await?;
    let (expected, member) = (lab.all_keys(1).await?, lab.any_member());
    lab.set_alarm(member, AlarmAction::Activate).await?;
    wait(1_500).await;
    lab.set_alarm(member, AlarmAction::Deactivate).await?;
    lab.falsify(member, revision).await?;
    if lab.dice.percent(50) {
        // Any member may win the next election.
        lab.members.all().for_each(|it| lab.members.cluster.kill(it));
        lab.repair();
    }
    lab.await_replacement(member).await?;
    lab.require_keys(&expected).await?;
    lab.await_write(member).await
}

/// The wrong member starts first, so only the intact members find a difference when they start.
pub(super) async fn wrong_member_first(mut lab: Lab) -> Checked {
    let revision = put(&lab.ready().await?, "a", 10).await?;
    let member = lab.any_member();
    wait(COMMIT_MS).await;
    let intact = member % 3 + 1;
    if lab.dice.percent(50) && intact != lab.leader_among(1)? {
        // The intact members then hash different revisions.
        lab.members.cluster.kill(intact);
        put(&lab.connect(member).await?, "b", 0).await?;
        wait(COMMIT_MS).await;
    }
    let expected = lab.all_keys(member).await?;
    lab.members.all().for_each(|it| lab.members.cluster.kill(it));
    lab.falsify(member, revision).await?;
    SimRuntime::sleep(2 * lab.config.request_timeout()).await;
    if lab.dice.percent(50) {
        lab.members.cluster.restart(intact);
        lab.await_dispute([member, intact]).await?;
    }
    for other in lab.members.all() {
        lab.members.cluster.restart(other);
        wait(*lab.dice.pick(&[0, 300])).await;
    }
    lab.await_replacement(member).await?;
    lab.require_keys(&expected).await?;
    lab.await_write(member).await
}

/// Two starting members disagree at a revision that the third member lacks.
pub(super) async fn lagging_witness(mut lab: Lab) -> Checked {
    let stays_down = lab.dice.percent(40);
    let revision = put(&lab.ready().await?, "a", 10).await?;
    wait(COMMIT_MS).await;
    let (wrong, cluster) = (lab.leader_among(1)?, &lab.members.cluster);
    let (behind, current) = (wrong % 3 + 1, (wrong + 1) % 3 + 1);
    cluster.kill(behind);
    put(&lab.connect(wrong).await?, "b", 0).await?;
    wait(COMMIT_MS).await;
    let expected = lab.all_keys(wrong).await?;
    lab.falsify(wrong, revision).await?;
    wait(700).await;
    cluster.kill(current);
    cluster.restart(current);
    if stays_down {
        return lab.await_dispute([wrong, current]).await;
    }
    wait(700).await;
    cluster.restart(behind);
    lab.await_replacement(wrong).await?;
    lab.require_keys(&expected).await
}

/// Nobody knows which of two members is right, and a copy of either one does not decide it.
pub(super) async fn disputed(mut lab: Lab) -> Checked {
    let revision = put(&lab.ready().await?, "a", 10).await?;
    wait(COMMIT_MS).await;
    lab.members.cluster.kill(3);
    lab.falsify(1, revision).await?;
    lab.ruin(3);
    lab.await_dispute([1, 2]).await
}

/// The wrong value makes a transaction write only on one follower.
pub(super) async fn ahead(lab: Lab) -> Checked {
    let revision = put(&lab.ready().await?, "a", 10).await?;
    wait(COMMIT_MS).await;
    let (expected, leader) = (lab.all_keys(1).await?, lab.leader_among(1)?);
    let member = leader % 3 + 1;
    lab.members.cluster.kill(member);
    let is_wrong = Compare {
        key: "a".into(),
        target: CompareTarget::Value.into(),
        target_union: Some(TargetUnion::Value("wrong".into())),
        ..Default::default()
    };
    let txn = TxnRequest {
        compare: vec![is_wrong],
        success: vec![DeleteRangeRequest::all().into()],
        failure: Vec::new(),
    };
    succeed("a transaction", lab.connect(leader).await?.kv().txn(txn)).await?;
    lab.falsify(member, revision).await?;
    lab.await_replacement(member).await?;
    lab.require_keys(&expected).await
}

/// Only the wrong member can lead, and an intact member needs a snapshot.
pub(super) async fn wrong_snapshot(lab: Lab) -> Checked {
    let revision = put(&lab.ready().await?, "a", 10).await?;
    wait(COMMIT_MS).await;
    let (wrong, cluster) = (lab.leader_among(1)?, &lab.members.cluster);
    let (behind, current) = (wrong % 3 + 1, (wrong + 1) % 3 + 1);
    cluster.kill(behind);
    let client = lab.connect(wrong).await?;
    for _ in 0..40 {
        put(&client, "b", 1_000).await?;
        wait(50).await;
    }
    wait(COMMIT_MS).await;
    let expected = lab.all_keys(wrong).await?;
    cluster.kill(current);
    lab.falsify(wrong, revision).await?;
    SimRuntime::sleep(2 * lab.config.request_timeout()).await;
    cluster.restart(behind);
    cluster.restart(current);
    lab.await_dispute([wrong, current]).await?;
    // The manual's remedy.
    cluster.lose_disk(wrong);
    cluster.restart(wrong);
    lab.require_keys(&expected).await
}
