//! Gives any set of members wrong values, and checks which members get alarms.

use std::collections::BTreeMap;
use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_machine::MetaKey;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::damaged_files::{tables_of, with_tables};
use super::{Experiment, Lab, compact, put, settings};
use crate::run::operator::drills::COMMIT_TIME;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, Trouble, require};

const INTERVAL: Duration = Duration::from_secs(1);
/// The member id in a CORRUPT alarm if no majority of the members has the same hash.
const ANYONE: u64 = 0;

pub(super) const EXPERIMENTS: [Experiment; 4] = [
    Experiment {
        name: "periodic checks",
        settings: |dice| settings(2 + dice.index(3), |it| it.corrupt_check_time = INTERVAL),
        perform: |lab| perform(lab).boxed(),
    },
    Experiment {
        name: "checks of compactions",
        settings: |dice| {
            settings(2 + dice.index(4), |it| {
                (it.compact_hash_check, it.compact_hash_check_time) = (true, INTERVAL);
            })
        },
        perform: |lab| perform(lab).boxed(),
    },
    Experiment {
        name: "members that are ahead",
        settings: |_| settings(3, |it| it.corrupt_check_time = INTERVAL),
        perform: |lab| member_ahead(lab).boxed(),
    },
    super::repairs::AHEAD,
];

async fn perform(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    compact(&client, put(&client, "a", 0).await?).await?;
    let revision = put(&client, "b", 0).await?;
    SimRuntime::sleep(COMMIT_TIME).await;
    let (members, cluster) = (lab.members.all().collect::<Vec<_>>(), lab.members.cluster.clone());
    members.iter().for_each(|member| cluster.kill(*member));
    let absent = usize::from(members.len() > 2 && lab.dice.percent(30));
    // Maps the id of each restarted member to the value that its database has for the key `b`.
    let mut values = BTreeMap::new();
    for member in members[absent..].iter().copied() {
        let (files, value) = (lab.files(member), lab.dice.weighted(&[6, 3, 1]));
        let mut tables = tables_of(&files).await?.without_sum();
        tables.edit(revision, |kv| kv.value = value.to_string().into());
        lab.start_on(member, &with_tables(&files, &tables));
        values.insert(lab.id(member), value);
    }
    for member in &members[absent..] {
        lab.await_service(*member).await?;
    }
    let (leader, elections) = (lab.leader_among(1)?, cluster.observed().elections());
    let client = lab.connect(leader).await?;
    let due = if lab.config.compact_hash_check {
        // The leader's first check finds only the earlier compaction.
        SimRuntime::sleep(INTERVAL * lab.dice.below(2) as u32).await;
        compact(&client, revision).await?;
        outvoted(&values, members.len())
    } else if outvoted(&values, members.len()).contains(&lab.id(leader)) {
        vec![lab.id(leader)]
    } else {
        let own = values[&lab.id(leader)];
        values.iter().filter(|(_, value)| **value != own).map(|(id, _)| *id).take(1).collect()
    };
    SimRuntime::sleep(3 * INTERVAL).await;
    if cluster.observed().elections() != elections {
        return Err(Trouble::Unsuitable);
    }
    let listed = succeed("the alarms", client.maintenance().alarm(AlarmRequest::default())).await?;
    let mut raised: Vec<u64> = listed.alarms.iter().map(|alarm| alarm.member_id).collect();
    raised.sort_unstable();
    // An alarm makes all members compare their data. Then every member without a majority gets an alarm.
    let lacks_majority = |id: &u64| {
        let equal = values.values().filter(|value| Some(*value) == values.get(id));
        2 * equal.count() <= members.len()
    };
    let is_justified = |id| due.contains(id) || (!due.is_empty() && lacks_majority(id));
    require(due.iter().all(|id| raised.contains(id)) && raised.iter().all(is_justified), || {
        format!("the values {values:x?} raise alarms for {raised:x?} instead of {due:x?}")
    })
}

/// A follower claims a revision or a compaction that the leader does not have.
async fn member_ahead(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    compact(&client, put(&client, "a", 0).await?).await?;
    let revision = put(&client, "b", 0).await?;
    SimRuntime::sleep(COMMIT_TIME).await;
    lab.members.cluster.kill(3);
    let files = lab.files(3);
    let mut tables = tables_of(&files).await?.without_sum();
    let claims = match lab.dice.percent(50) {
        true => vec![(MetaKey::Revision, 1)],
        false => vec![(MetaKey::Compacted, 0), (MetaKey::CompactionDone, 0)],
    };
    for (key, excess) in &claims {
        tables.meta.insert(key.encode(), (revision + excess).to_le_bytes().into());
    }
    lab.members.cluster.observed().tolerate_violations();
    lab.start_on(3, &with_tables(&files, &tables));
    SimRuntime::sleep(3 * INTERVAL).await;
    let listed = succeed("the alarms", client.maintenance().alarm(AlarmRequest::default())).await?;
    let raised: Vec<u64> = listed.alarms.iter().map(|alarm| alarm.member_id).collect();
    require(raised == [lab.id(3)], || format!("the claims {claims:?} raise alarms for {raised:x?}"))
}

/// The members whose value is not that of the majority.
fn outvoted(values: &BTreeMap<u64, usize>, members: usize) -> Vec<u64> {
    let count = |value: &usize| values.values().filter(|other| *other == value).count();
    match values.values().max_by_key(|value| count(value)) {
        Some(common) if count(common) == values.len() || 2 * count(common) > members => {
            values.iter().filter(|(_, value)| *value != common).map(|(id, _)| *id).collect()
        }
        _ => vec![ANYONE],
    }
}
