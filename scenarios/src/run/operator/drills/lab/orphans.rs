//! Kills the leader while a follower waits for it with several kinds of requests. Each request must end long before its
//! time limit, with an answer or with an error.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, join, join_all};

use super::{Experiment, Lab, put, settings, wait};
use crate::run::operator::drills::leases::{grant, renew, time_left};
use crate::run::operator::drills::requests::{answer, urls};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "orphaned requests",
    settings: |_| settings(3, |it| it.strict_reconfig_check = false),
    perform: |lab| perform(lab).boxed(),
};

/// Two elections fit into this time.
const LIMIT: Duration = Duration::from_millis(2_500);

async fn perform(mut lab: Lab) -> Checked {
    lab.ready().await?;
    let client = &lab.connect(2).await?;
    // The first forwarded command opens the stream for the later ones.
    let (lease, _) = grant(client, Duration::from_secs(60)).await?;
    wait(100).await;
    let (pause, add) =
        (lab.dice.between(10..=200), MemberAddRequest { peer_ur_ls: urls(1), is_learner: true });
    lab.members.host(1).pause();
    let requests: [(&str, BoxFuture<'_, ()>); 6] = [
        ("a small put", put(client, "a", 0).map(drop).boxed()),
        ("a large put", put(client, "a", 40_000).map(drop).boxed()),
        ("a read", async { _ = answer(client.kv().range(RangeRequest::key("a"))).await }.boxed()),
        ("a renewal", renew(client, lease).map(drop).boxed()),
        ("a lease's time", time_left(client, lease).map(drop).boxed()),
        ("a new member", async { _ = answer(client.cluster().member_add(add)).await }.boxed()),
    ];
    let (lab, begin) = (&lab, lab.now());
    let timed = requests.map(|(name, request)| request.map(move |()| (name, lab.now() - begin)));
    let (times, ()) =
        join(join_all(timed), wait(pause).map(|()| lab.members.cluster.kill(1))).await;
    times.into_iter().try_for_each(|(name, time)| {
        require((Duration::from_millis(pause)..LIMIT).contains(&time), || {
            format!("{name} waits {time:?} for a leader that dies after {pause} ms")
        })
    })
}
