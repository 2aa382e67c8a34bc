//! Takes a member's log, database or disk.

use std::time::Duration;

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::*;
use detcd_node::observer::Observation;
use detcd_node::storage::{self, STATE_FILE};
use detcd_node::wal;
use sim::cluster::Record;

use super::super::{Lab, REACTION, put, wait};
use super::COMMIT_MS;
use crate::run::checks::rejoins::is_fresh;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, Files, require};

impl Lab {
    /// Restarts the member on unusable files, and returns them.
    pub(super) fn ruin(&mut self, member: usize) -> Files {
        self.members.cluster.kill(member);
        let mut files = self.files(member);
        let log =
            files.keys().find(|it| it.ends_with(".log")).cloned().expect("a member has a log");
        let kind = self.dice.below(7);
        let mut flip = |name: &str| files.get_mut(name).expect("the file exists")[20] ^= 1;
        match kind {
            0 => flip(&log),
            1 => flip(STATE_FILE),
            2 => [&log, STATE_FILE].into_iter().for_each(flip),
            3 => files.retain(|name, _| !name.ends_with(".seg")),
            4 => files.retain(|name, _| name != STATE_FILE),
            _ => files.clear(),
        }
        self.start_on(member, &files);
        files
    }

    /// The member's first answer must already have all earlier writes.
    async fn await_rejoin(&self, member: usize, revision: i64, since: Duration) -> Checked {
        let look = || self.members.cluster.look(member, 0);
        wait(1).await;
        within(2 * REACTION, || look().is_some()).await;
        let served = look().map(|view| view.revision);
        require(served >= Some(revision), || {
            format!("member {member} serves revision {served:?} instead of {revision}")
        })?;
        let records = self.members.records();
        let is_start = |it: &&Record| {
            it.member == member
                && it.time > since
                && matches!(it.observation, Observation::Started { .. })
        };
        require(records.iter().find(is_start).is_some_and(|it| is_fresh(it, &records)), || {
            format!("member {member} rejoins without a vote, or with a state from before its loss")
        })
    }
}

/// The member loses power in any disk call of the repair, or its leader dies.
pub(super) async fn interrupted(mut lab: Lab) -> Checked {
    let revision = lab.write_history().await?;
    let (expected, cluster) = (lab.all_keys(1).await?, lab.members.cluster.clone());
    for _ in 0..2 {
        let (member, since) = (lab.any_member(), lab.now());
        let (files, host) = (lab.ruin(member), lab.members.host(member));
        for _ in 0..lab.dice.below(3) {
            if lab.dice.percent(75) {
                host.disk().power_loss_at(lab.dice.between(1..=90));
                within(Duration::from_secs(2), || !host.is_running()).await;
                cluster.power_loss(member);
                host.disk().power_loss_at(u32::MAX.into());
            } else {
                let is_copying = || host.disk().names().iter().any(|it| it.starts_with("repair-"));
                within(Duration::from_secs(2), is_copying).await;
                cluster.leader().into_iter().for_each(|leader| cluster.kill(leader));
            }
            wait(1).await;
            lab.repair();
        }
        lab.await_rejoin(member, revision, since).await?;
        let now = lab.files(member);
        let is_kept =
            |name: &&String| now.keys().any(|it| it.starts_with(&format!("{name}.damaged-")));
        let is_data = |name: &&String| wal::is_segment(name) || storage::owns(name);
        let lost = files.keys().filter(is_data).find(|it| !is_kept(it));
        require(lost.is_none(), || format!("member {member} deletes {lost:?}"))?;
        lab.require_keys(&expected).await?;
    }
    Ok(())
}

/// Only members 1 and 3 have a write. Member 3 must not help member 2 to lead without that write.
pub(super) async fn without_quorum(mut lab: Lab) -> Checked {
    lab.write_history().await?;
    let cluster = lab.members.cluster.clone();
    cluster.kill(2);
    let revision = put(&lab.connect(1).await?, "on two members", 0).await?;
    let (expected, since) = (lab.all_keys(1).await?, lab.now());
    if lab.dice.percent(50) {
        cluster.kill(1);
        cluster.restart(2);
    }
    let (files, elections) = (lab.ruin(3), cluster.observed().elections());
    wait(5_000).await;
    require(cluster.observed().elections() == elections && cluster.look(3, 0).is_none(), || {
        "a member without data votes or serves".to_owned()
    })?;
    require(lab.files(3).keys().eq(files.keys()), || {
        "a repair begins without a quorum".to_owned()
    })?;
    let is_advised = sim::log::warnings().keys().any(|it| it.contains("start the other members"));
    require(is_advised || files.is_empty(), || "the log does not say what to do".to_owned())?;
    lab.repair();
    lab.await_rejoin(3, revision, since).await?;
    lab.require_keys(&expected).await
}

/// As with kubeadm, the flags of the first member name no other member. An operator removes the last member while it
/// waits.
pub(super) async fn in_grown_cluster(mut lab: Lab) -> Checked {
    let revision = lab.write_history().await?;
    let expected = lab.all_keys(1).await?;
    for _ in 0..2 {
        lab.grow(false).await?;
    }
    for member in lab.members.all() {
        lab.require_keys(&expected).await?;
        wait(COMMIT_MS).await;
        let since = lab.now();
        lab.ruin(member);
        lab.await_rejoin(member, revision, since).await?;
    }
    lab.require_keys(&expected).await?;
    let client = lab.ready().await?;
    // A leader whose data is in doubt sends no copy.
    lab.set_alarm(1, AlarmAction::Activate).await?;
    lab.ruin(3);
    wait(3_000).await;
    require(lab.members.cluster.look(3, 0).is_none(), || {
        "a leader in doubt sends its state".to_owned()
    })?;
    succeed("a removal", client.cluster().member_remove(MemberRemoveRequest { id: lab.id(3) }))
        .await?;
    lab.await_removal(3).await
}
