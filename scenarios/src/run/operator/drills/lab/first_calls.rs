//! Calls a founder without data while it listens for former peers. Only the call of an unknown member of its own
//! cluster keeps it from founding that cluster.

use std::time::Duration;

use detcd_api::peer::{DescribeReply, MemberDescription};
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;

use super::founding::LOST_DATA;
use super::peer_calls::{METHODS, STRANGER};
use super::{Experiment, Lab, settings};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};
use crate::run::shared::Shared;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "calls to founders",
    settings: |_| {
        settings(3, |it| (it.heartbeat_interval_ms, it.election_timeout_ms) = (400, 2_000))
    },
    perform: |lab| perform(lab).boxed(),
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Call {
    /// The call of an unknown leader arrives just before the founder stops listening.
    LateLeader,
    Stranger,
    /// Member 2 calls, which only a lone founder does not know.
    Founder,
    OtherCluster,
    OtherRecipient,
}

const CALLS: [Call; 5] =
    [Call::LateLeader, Call::Stranger, Call::Founder, Call::OtherCluster, Call::OtherRecipient];

async fn perform(mut lab: Lab) -> Checked {
    let has_leader = Shared::new(false);
    for member in [2, 3] {
        let (cluster_id, member_id, has_leader) =
            (lab.cluster_id(), lab.id(member), has_leader.clone());
        let members = vec![MemberDescription { id: lab.id(1), ..Default::default() }];
        lab.impersonate(member, move |method, _| {
            let (established, members) = (*has_leader.lock() && member == 2, members.clone());
            let reply = DescribeReply { cluster_id, member_id, members, ..Default::default() };
            let reply = DescribeReply { established, confirmed: established, ..reply };
            (method.name() == "Describe").then(|| reply.encode_to_vec()).into_iter().collect()
        });
    }
    let has_data = |lab: &Lab| !lab.members.host(1).disk().names().is_empty();
    for (is_alone, call) in [false, true].into_iter().flat_map(|it| CALLS.map(|call| (it, call))) {
        *has_leader.lock() = false;
        let seen = lab.members.records().len();
        let case = lab.start_and_call(is_alone, call).await?;
        let is_proof = matches!(call, Call::LateLeader | Call::Stranger)
            || (is_alone && call == Call::Founder);
        if is_proof && is_alone {
            lab.await_refusal(1, &case, LOST_DATA).await?;
        } else {
            within(4 * lab.plan.heartbeat, || has_data(&lab)).await;
        }
        require(has_data(&lab) != is_proof, || {
            format!("after {case}, the founder has data: {is_proof}")
        })?;
        if is_proof && !is_alone {
            *has_leader.lock() = true;
            let starts = within(lab.plan.heartbeat, || has_data(&lab)).await;
            require(starts, || format!("after {case}, the founder ignores the leader's consent"))?;
        } else if is_alone && !is_proof {
            // The founder is ready to publish its name while its first entry waits for the disk.
            lab.stall(1, "wal", Duration::from_millis(150), Duration::from_secs(2));
            lab.await_service(1).await?;
            lab.expect_lineage_first(seen)?;
        }
    }
    Ok(())
}

impl Lab {
    /// Starts member 1 without data, calls it, and describes the case.
    async fn start_and_call(&mut self, is_alone: bool, call: Call) -> Checked<String> {
        let mut config = self.members.cluster.founder_config(1);
        if is_alone {
            config.initial_cluster =
                format!("{}={}", config.name, config.initial_advertise_peer_urls[0]);
        }
        let cluster_id = config.cluster().expect("founders have valid flags").id;
        self.members.cluster.lose_disk(1);
        self.members.cluster.restart_founder_with(1, |it| *it = config);
        // A founder listens for 3 heartbeat intervals, and a lone one for 3.5.
        let (quarters, method) = match call {
            Call::LateLeader => (if is_alone { 13 } else { 11 }, "Append"),
            _ => (1 + self.dice.below(10) as u32, *self.dice.pick(&METHODS)),
        };
        SimRuntime::sleep(self.plan.heartbeat * quarters / 4).await;
        let sender = if call == Call::Founder { self.id(2) } else { STRANGER };
        let mut caller = self.caller(1, sender).await?;
        caller.cluster_id = cluster_id ^ u64::from(call == Call::OtherCluster);
        caller.recipient ^= u64::from(call == Call::OtherRecipient);
        let founder = if is_alone { "a lone founder" } else { "one of three founders" };
        let case = format!("{method} of {call:?} to {founder} after {quarters}/4 heartbeats");
        let is_refused = caller.knock(method).await.is_err();
        require(is_refused, || format!("{case} gets an answer"))?;
        Ok(case)
    }
}
