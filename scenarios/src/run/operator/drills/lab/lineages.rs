//! Lets two clusters with one id meet, after one of them was forced or founded again.

use detcd_api::etcdserverpb::*;
use detcd_machine::{Command, MemberAttributes, MetaKey};
use detcd_node::observer::Observation;
use detcd_node::raft::codec::decode_command;
use futures_util::FutureExt;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::damaged_files::{tables_of, with_tables};
use super::peer_calls::STRANGER;
use super::{Experiment, Lab, REACTION, callers, first_calls, put, settings, wait};
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, Trouble, require};

pub(super) const EXPERIMENTS: [Experiment; 13] = [
    Experiment {
        name: "interrupted foundings",
        settings: |_| settings(3, |_| {}),
        perform: |lab| interrupted_founding(lab).boxed(),
    },
    Experiment {
        name: "restored founders",
        settings: |_| settings(1, |_| {}),
        perform: |lab| restored_founder(lab).boxed(),
    },
    callers::EXPERIMENT,
    callers::OLDER_REVISION,
    first_calls::EXPERIMENT,
    Experiment {
        name: "forced copies",
        settings: |_| settings(1, |it| it.strict_reconfig_check = false),
        perform: |lab| forced_copy(lab).boxed(),
    },
    Experiment {
        name: "first entries",
        settings: |_| settings(3, |_| {}),
        perform: |lab| first_entries(lab).boxed(),
    },
    Experiment {
        name: "mixed restores",
        settings: |_| settings(3, |_| {}),
        perform: |lab| mixed_restore(lab).boxed(),
    },
    Experiment {
        name: "reused addresses",
        settings: |_| settings(3, |it| it.strict_reconfig_check = false),
        perform: |lab| strangers_at_old_address(lab).boxed(),
    },
    Experiment {
        name: "forced members",
        settings: |_| settings(3, |it| it.strict_reconfig_check = false),
        perform: |lab| forced_member(lab).boxed(),
    },
    Experiment {
        name: "lone founders",
        settings: |_| settings(1, |it| it.strict_reconfig_check = false),
        perform: |lab| lone_founder(lab).boxed(),
    },
    Experiment {
        name: "forced after a removal",
        settings: |_| settings(3, |it| it.strict_reconfig_check = false),
        perform: |lab| forced_after_removal(lab).boxed(),
    },
    Experiment {
        name: "outdated learners",
        settings: |_| settings(1, |it| it.strict_reconfig_check = false),
        perform: |lab| outdated_learner(lab).boxed(),
    },
];

/// In this time, a leader calls every member several times.
const MEETING_MILLIS: u64 = 1_500;
/// The lineage is stored as the name of member 0, after its length. The lineage "7" has only a source.
const SOURCE: [u8; 5] = [1, 0, 0, 0, b'7'];

impl Lab {
    /// The names that members have applied after the first `seen` records. The lineage is the name of member 0.
    fn applied_names(&self, seen: usize) -> impl Iterator<Item = MemberAttributes> {
        self.members.records().into_iter().skip(seen).filter_map(|record| {
            let Observation::Applied { command, .. } = record.observation else { return None };
            match decode_command(command) {
                Ok((_, Command::SetMember(member))) => Some(member),
                _ => None,
            }
        })
    }

    /// The longest lineage that a member has applied.
    pub(super) fn lineage(&self) -> String {
        let lineages = self.applied_names(0).filter(|it| it.id == 0).map(|it| it.name);
        lineages.max_by_key(String::len).unwrap_or_default()
    }

    pub(super) fn expect_lineage_first(&self, seen: usize) -> Checked {
        let first = self.applied_names(seen).next().map(|member| member.id);
        require(first == Some(0), || format!("member {first:x?} has a name before the lineage"))
    }

    async fn expect_keys(&self, member: usize, expected: &[&str]) -> Checked {
        let mut kv = self.connect(member).await?.kv();
        let kvs = succeed("a read", kv.range(RangeRequest::between("a", "z"))).await?.kvs;
        let keys: Vec<_> = kvs.into_iter().map(|kv| kv.key).collect();
        require(keys == expected, || format!("member {member} has {keys:?}, not {expected:?}"))
    }
}

/// The old cluster's leader has joined after member 1 stopped, so the forced recovery has not removed it.
async fn forced_member(mut lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    put(&lab.ready().await?, "before", 0).await?;
    cluster.kill(1);
    lab.await_service(2).await?;
    let stranger = lab.grow(false).await?;
    let old = [2, 3, stranger];
    old.iter().for_each(|member| cluster.kill(*member));

    cluster.restart_founder_with(1, |config| config.force_new_cluster = true);
    lab.await_service(1).await?;
    let mut new = vec![1];
    for _ in 0..lab.dice.below(3) {
        new.push(lab.grow(lab.dice.clone().percent(30) && new.len() == 1).await?);
    }
    put(&lab.connect(1).await?, "new", 0).await?;
    let term = lab.members.status(1).term;

    cluster.partition(&[new.clone(), old.to_vec()]);
    old.iter().for_each(|member| cluster.restart(*member));
    lab.settle_among(&old).await?;
    // Transfers raise the old cluster's term above that of the new one.
    for leader in [stranger, 2, stranger] {
        let current = old.into_iter().find(|it| lab.members.status(*it).is_leader).unwrap_or(2);
        let mut maintenance = lab.connect(current).await?.maintenance();
        let transfer = MoveLeaderRequest { target_id: lab.id(leader) };
        succeed("a transfer", maintenance.move_leader(transfer)).await?;
    }
    let rival = lab.members.status(stranger).term;
    require(rival > term, || format!("the old cluster's term {rival} does not exceed {term}"))?;
    put(&lab.connect(stranger).await?, "old", 0).await?;
    cluster.heal(1, stranger);
    cluster.heal(stranger, 1);
    wait(MEETING_MILLIS).await;

    lab.expect_keys(1, &["before", "new"]).await?;
    // The old leader may be fenced by now, so a client could not read its keys.
    let keys = cluster.look(stranger, usize::MAX).map_or(Vec::new(), |view| view.keys);
    let keys = Vec::from_iter(keys.into_iter().map(|live| live.key));
    require(keys == ["before", "old"], || format!("the old leader has {keys:?}"))?;
    require(lab.members.status(1).term == term, || "the old cluster ends a term".to_owned())
}

/// The founder loses its disk while its peers are unreachable. It is fenced from their first call on, until an
/// operator forces it.
async fn lone_founder(mut lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    put(&lab.ready().await?, "before", 0).await?;
    let peers = [lab.grow(false).await?, lab.grow(false).await?];
    cluster.isolate(1);
    cluster.lose_disk(1);
    cluster.restart(1);
    if lab.dice.percent(70) {
        let least = lab.dice.between(1..=4);
        lab.observe(1, |it| matches!(it, Observation::Durable { index, .. } if *index >= least))
            .await?;
        cluster.power_loss(1);
        cluster.restart(1);
    }
    lab.await_service(1).await?;
    put(&lab.connect(1).await?, "new", 0).await?;
    lab.await_service(peers[0]).await?;

    cluster.heal_all();
    lab.await_fence(1).await?;
    cluster.kill(1);
    cluster.restart(1);
    wait(MEETING_MILLIS).await;
    lab.await_fence(1).await?;
    lab.expect_keys(peers[0], &["before"]).await?;

    [1, peers[0], peers[1]].into_iter().for_each(|member| cluster.kill(member));
    cluster.restart(1);
    wait(MEETING_MILLIS).await;
    lab.await_fence(1).await?;
    cluster.kill(1);
    cluster.restart_founder_with(1, |config| config.force_new_cluster = true);
    lab.await_service(1).await?;
    lab.expect_keys(1, &["new"]).await
}

/// The old cluster has removed the forced member. That removal must not stop it in its new cluster.
async fn forced_after_removal(lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    put(&lab.ready().await?, "before", 0).await?;
    lab.shut_down(1).await?;
    lab.settle_among(&[2, 3]).await?;
    let remove = MemberRemoveRequest { id: lab.id(1) };
    succeed("a removal", lab.connect(2).await?.cluster().member_remove(remove)).await?;
    cluster.restart_founder_with(1, |config| config.force_new_cluster = true);
    lab.await_service(1).await?;
    let newcomer = lab.grow_through(1, false).await?;
    cluster.kill(newcomer);
    // A member without a leader asks its peers whether it was removed.
    wait(3 * MEETING_MILLIS).await;
    cluster.restart(newcomer);
    lab.await_service(1).await?;
    lab.expect_keys(1, &["before"]).await
}

/// A learner knows only one voter, and then hears from a leader that has joined later.
async fn outdated_learner(lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    lab.ready().await?;
    let learner = lab.grow(true).await?;
    wait(300).await;
    cluster.kill(learner);
    let voter = lab.grow(false).await?;
    lab.make_leader(voter).await?;
    let revision = put(&lab.connect(voter).await?, "new", 0).await?;
    cluster.restart(learner);
    let has_caught_up = within(REACTION, || lab.members.status(learner).revision == revision).await;
    require(has_caught_up, || "a learner refuses a leader that it does not know".to_owned())
}

/// Another cluster takes over a founder's address. Its answers must not replace the proof that this cluster exists.
async fn strangers_at_old_address(lab: Lab) -> Checked {
    let cluster = &lab.members.cluster;
    lab.ready().await?;
    let (newcomer, _) = (lab.grow(false).await?, lab.grow(false).await?);
    lab.make_leader(newcomer).await?;
    cluster.observed().tolerate_violations();
    cluster.lose_disk(3);
    cluster.isolate(3);
    cluster.restart_founder_with(3, |it| {
        (it.initial_cluster, it.initial_cluster_token) = (String::new(), "other".to_owned());
    });
    lab.await_service(3).await?;
    cluster.heal_all();
    for founder in [1, 2] {
        cluster.lose_disk(founder);
        cluster.restart(founder);
    }
    lab.expect_no_data(&[1, 2]).await
}

/// An earlier release has restored some members, so only the others know the source of the data. They form one cluster
/// under any leader.
async fn mixed_restore(mut lab: Lab) -> Checked {
    put(&lab.ready().await?, "before", 0).await?;
    wait(500).await;
    lab.members.all().for_each(|member| lab.members.cluster.kill(member));
    let (key, informed) = (MetaKey::Member(0).encode(), lab.dice.index(3));
    for member in lab.dice.shuffled(vec![1, 2, 3]) {
        let files = lab.files(member);
        let mut tables = tables_of(&files).await?.without_sum();
        tables.meta.remove(&key);
        if member == 1 + informed || lab.dice.percent(30) {
            tables.meta.insert(key.clone(), SOURCE.into());
        }
        lab.start_on(member, &with_tables(&files, &tables));
    }
    lab.settle().await?;
    put(&lab.ready().await?, "new", 0).await?;
    lab.expect_keys(1 + informed, &["before", "new"]).await?;
    // A member that was down meanwhile would refuse a lineage with another source.
    lab.shut_down(1).await?;
    let stored = tables_of(&lab.files(1)).await?.meta.remove(&key).unwrap_or_default();
    require(stored.get(4..6) == Some(b"7."), || {
        format!("the lineage {} lacks its source", stored.escape_ascii())
    })
}

/// A founder is forced from a copy that knows no other member. The calls of its later peers must not stop it.
async fn forced_copy(lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    put(&lab.ready().await?, "before", 0).await?;
    lab.shut_down(1).await?;
    let copy = lab.files(1);
    cluster.restart(1);
    lab.await_service(1).await?;
    let (peer, _) = (lab.grow(false).await?, lab.grow(false).await?);
    lab.make_leader(peer).await?;
    put(&lab.connect(peer).await?, "old", 0).await?;
    lab.start_on(1, &copy);
    cluster.kill(1);
    cluster.restart_founder_with(1, |config| config.force_new_cluster = true);
    wait(2 * MEETING_MILLIS).await;
    lab.expect_keys(1, &["before"]).await
}

/// The lineage precedes all names in the log, although a silent founder delays it.
async fn first_entries(lab: Lab) -> Checked {
    lab.members.cluster.isolate(3);
    lab.await_service(1).await?;
    lab.expect_lineage_first(0)
}

/// The first leader dies as soon as it has committed the lineage. The next leader must not propose a second one.
async fn interrupted_founding(lab: Lab) -> Checked {
    let observed = lab.members.cluster.observed();
    // The lineage follows the initial membership and the leader's blank entry.
    let first =
        observed.next(|it| matches!(it.observation, Observation::Committed { index: 2.., .. }));
    let first = SimRuntime::timeout(REACTION, first).await;
    let leader =
        first.map_err(|_| Trouble::Violation("the founders commit nothing".into()))?.member;
    lab.members.cluster.kill(leader);
    for follower in lab.followers_of(leader) {
        lab.await_service(follower).await?;
    }
    let mut lineages: Vec<_> = lab.applied_names(0).filter(|it| it.id == 0).collect();
    lineages.dedup();
    require(matches!(&lineages[..], [only] if only.name.split('.').count() == 2), || {
        format!("the members apply the lineages {lineages:?}")
    })?;
    lab.expect_lineage_first(0)
}

/// An operator has restored a lone member on purpose, so the calls of its former cluster must not stop it.
async fn restored_founder(lab: Lab) -> Checked {
    put(&lab.ready().await?, "before", 0).await?;
    let former = lab.lineage();
    lab.shut_down(1).await?;
    let files = lab.files(1);
    let mut tables = tables_of(&files).await?.without_sum();
    tables.meta.insert(MetaKey::Member(0).encode(), SOURCE.into());
    lab.start_on(1, &with_tables(&files, &tables));
    lab.await_service(1).await?;
    let given = lab.caller(1, STRANGER).await?.named(STRANGER, &former).knock("Append").await;
    let is_refused = given.as_ref().is_err_and(|it| it.message().contains("another cluster"));
    require(is_refused, || format!("a call of the former cluster gives {given:?}"))?;
    wait(MEETING_MILLIS).await;
    lab.expect_keys(1, &["before"]).await
}
