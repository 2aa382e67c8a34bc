//! Starts one founder after the others have formed the cluster. Plan steps cannot do this, because they begin later.

use std::time::Duration;

use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::random::Stream;

use crate::dice::Dice;
use crate::run::checks::findings::{Findings, seconds};
use crate::run::cluster::members::Members;

const POLL: Duration = Duration::from_millis(50);

pub(crate) struct LateFounder {
    members: Members,
    member: usize,
    dice: Dice,
}

impl LateFounder {
    /// Kills one founder. Call this at boot, before that founder has written any data.
    pub(crate) fn hold_back(members: &Members) -> Self {
        let mut dice = Dice::new(members.world.streams().source(Stream::Fault, "late founder"));
        let member = 1 + dice.index(members.count());
        members.processes.kill(member);
        Self { members: members.clone(), member, dice }
    }

    /// Returns whether the founder has joined within `limit`. The first leader may have been replaced before.
    pub(crate) async fn start(self, limit: Duration, findings: &Findings) -> bool {
        let Self { members, member, mut dice } = self;
        SimRuntime::sleep(dice.millis(0..=1_500)).await;
        if let Some(leader) = members.leader().filter(|_| dice.percent(50)) {
            members.processes.kill(leader);
            members.processes.restart(leader);
            SimRuntime::sleep(dice.millis(0..=1_500)).await;
        }
        members.processes.restart(member);
        let begin = members.world.true_time();
        while members.status(member).applied == 0 {
            if members.world.true_time() > begin + limit {
                let text = format!("member {member} did not join within {}", seconds(limit));
                findings.add_since(begin, "liveness: late founder", text);
                return false;
            }
            SimRuntime::sleep(POLL).await;
        }
        true
    }
}
