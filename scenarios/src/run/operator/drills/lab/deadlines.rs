//! Renews leases around their checkpoint or their expiry, while a fault strikes the leader.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{LeaseKeepAliveRequest, MoveLeaderRequest};
use detcd_node::grpc::Channel;
use detcd_node::storage::STATE_FILE;
use futures_util::future::{join, join_all};
use futures_util::{FutureExt, stream};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::{Experiment, Lab, REACTION, put, settings};
use crate::dice::Dice;
use crate::run::operator::drills::leases::{grant, time_left};
use crate::run::operator::drills::requests::answer;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "renewals under faults",
    settings: |_| settings(3, |it| it.lease_checkpoint_interval = DUE),
    perform: |lab| perform(lab).boxed(),
};

const SECOND: Duration = Duration::from_secs(1);
/// At this age, a short lease expires and a long lease gets a checkpoint.
const DUE: Duration = Duration::from_secs(6);
const LONG: Duration = Duration::from_secs(600);
const LEASES: usize = 16;
/// Enough for an election and for the retries of a forwarded request.
const RECOVERY: Duration = Duration::from_secs(3);
/// A leader retries a failed revocation after this delay. A renewal of the expired lease is answered only then.
const REVOKE_RETRY: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy)]
enum Fault {
    FollowersLogs,
    LeadersDatabase,
    Isolation,
    Transfer,
}

#[derive(Debug)]
struct Renewal {
    id: i64,
    ttl: Duration,
    sent: Duration,
    answered: Duration,
    /// `Ok(true)` if the lease was renewed, and `Ok(false)` if the lease had ended.
    outcome: Result<bool, String>,
}

impl Lab {
    /// Injects the fault shortly before the leases are due. Returns the time of the repair.
    async fn strike(&self, fault: Fault, mut dice: Dice) -> Checked<Duration> {
        SimRuntime::sleep(DUE - dice.millis(0..=300)).await;
        let time = dice.millis(700..=1_600);
        match fault {
            Fault::FollowersLogs => {
                [2, 3].into_iter().for_each(|it| self.stall(it, "wal", time / 2, time));
            }
            Fault::LeadersDatabase => self.stall(1, STATE_FILE, time / 2, time),
            Fault::Isolation => self.members.cluster.isolate(1),
            Fault::Transfer => {
                SimRuntime::sleep(time / 3).await;
                let request = MoveLeaderRequest { target_id: self.id(2) };
                _ = answer(self.connect(1).await?.maintenance().move_leader(request)).await;
            }
        }
        SimRuntime::sleep(time).await;
        self.members.cluster.heal_all();
        Ok(self.now())
    }

    async fn renew_after(
        &self,
        pause: Duration,
        client: &Client<Channel>,
        (id, ttl): (i64, Duration),
    ) -> Renewal {
        SimRuntime::sleep(pause).await;
        let sent = self.now();
        // `leases::renew` gives up too early to tell a late answer from none.
        let renewing = async {
            let requests = stream::iter([LeaseKeepAliveRequest { id }]);
            client.lease().lease_keep_alive(requests).await?.into_inner().message().await
        };
        let outcome = match SimRuntime::timeout(REACTION, renewing).await {
            Ok(Ok(response)) => Ok(response.is_some_and(|it| it.ttl > 0)),
            Ok(Err(status)) => Err(status.message().to_owned()),
            Err(_) => Err("no answer".to_owned()),
        };
        Renewal { id, ttl, sent, answered: self.now(), outcome }
    }
}

async fn perform(mut lab: Lab) -> Checked {
    let clients = [lab.ready().await?, lab.connect(2).await?, lab.connect(3).await?];
    let (begin, mut plans) = (lab.now(), Vec::new());
    for _ in 0..LEASES {
        let lease = grant(&clients[0], *lab.dice.pick(&[DUE, LONG])).await?;
        let pause = DUE - SECOND / 4 + lab.dice.millis(0..=1_000);
        plans.push((pause, &clients[lab.dice.weighted(&[2, 1, 1])], lease));
    }
    let faults = [Fault::FollowersLogs, Fault::LeadersDatabase, Fault::Isolation, Fault::Transfer];
    let fault = faults[lab.dice.weighted(&[3, 1, 3, 1])];
    let renewing = plans.into_iter().map(|(pause, to, lease)| lab.renew_after(pause, to, lease));
    let (renewals, end) = join(join_all(renewing), lab.strike(fault, lab.dice.clone())).await;
    let end = end?;
    lab.settle().await?;
    // The simulator may delay a disk's first write after a stall. This put takes that delay, so the transfer does not.
    put(&clients[0], "healed", 0).await?;
    SimRuntime::sleep(SECOND).await;
    let leader = lab.leader_among(3)?;
    // A new leader knows only the checkpoints.
    lab.make_leader(leader % 3 + 1).await?;
    for renewal in renewals {
        let Renewal { id, ttl, sent, answered, ref outcome } = renewal;
        let left = time_left(&clients[2], id).await?;
        let is_correct = match outcome {
            Ok(true) => {
                let due = (sent + ttl).saturating_sub(lab.now());
                due.is_zero() || left >= due.as_secs().cast_signed()
            }
            Ok(false) => left == -1 && answered >= begin + ttl,
            Err(_) => matches!(fault, Fault::Isolation | Fault::FollowersLogs),
        };
        let may_await_retry = leader == 1 && *outcome == Ok(false);
        let limit = if may_await_retry { REVOKE_RETRY + SECOND } else { RECOVERY };
        require(is_correct && answered <= end + limit, || {
            format!("after {fault:?} until {end:?}, {renewal:?} leaves {left} s at {:?}", lab.now())
        })?;
    }
    Ok(())
}
