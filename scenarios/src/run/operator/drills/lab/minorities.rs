//! Cuts off any group of members that is no quorum. No member of the group may answer, whatever its role.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use futures_util::future::{join, try_join_all};

use super::{Experiment, Lab, put, settings, wait};
use crate::run::operator::drills::isolation::answered_query;
use crate::run::operator::drills::leases::grant;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, require};
use crate::workload::{Connection, Protocol};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "minorities",
    settings: |dice| {
        settings(*dice.pick(&[2, 3, 4, 5, 5, 5]), |it| it.strict_reconfig_check = false)
    },
    perform: |lab| perform(lab).boxed(),
};

async fn perform(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let mut voters = lab.instructor.dice.shuffled(lab.instructor.members.all().collect());
    if lab.dice.percent(70) {
        voters.sort_by_key(|member| *member != 1);
    }
    let rest = voters.split_off(voters.len() / 2);
    let mut minority = voters.clone();
    for member in &minority {
        // The read opens the streams that later reads use.
        let mut kv = lab.connect(*member).await?.kv();
        succeed("a read", kv.range(RangeRequest::key("a"))).await?;
    }
    if lab.dice.percent(40) {
        minority.push(lab.grow(true).await?);
    }
    let (lease, _) = grant(&client, Duration::from_secs(60)).await?;
    wait(lab.dice.between(10..=200)).await;

    lab.members.cluster.partition(&[minority.clone(), rest.clone()]);
    let ask = async |member: usize| {
        let connection = Connection::new(lab.channel(member).await?, Protocol::default());
        let writing = put(&lab.connect(member).await?, "a", 0);
        let (query, written) = join(answered_query(&connection, lease), writing).await;
        let answered = query.or(written.ok().map(|_| "Put"));
        require(answered.is_none(), || {
            format!("member {member} answers {answered:?}, although {minority:?} is no quorum")
        })
    };
    try_join_all(minority.iter().copied().map(ask)).await?;
    if rest.len() > voters.len() {
        put(&lab.connect(rest[0]).await?, "a", 0).await?;
    }
    lab.members.cluster.heal_all();
    lab.await_service(voters[0]).await
}
