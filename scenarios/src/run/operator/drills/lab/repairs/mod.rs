//! Members repair themselves, and end with the data that a client has read before the damage.

mod blocks;
mod rejoins;
mod wrong_data;

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use detcd_api::mvccpb::KeyValue;
use detcd_node::config::Config;
use futures_util::FutureExt;
use sim::ClusterConfig;

use super::{Experiment, Lab, compact, put, settings, wait};
use crate::dice::Dice;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENTS: [Experiment; 12] = [
    Experiment {
        name: "damaged blocks",
        settings: |dice| repairing(3, dice, |_| {}),
        perform: |lab| blocks::on_all_members(lab).boxed(),
    },
    Experiment {
        name: "damage anywhere",
        settings: |dice| repairing(3, dice, |_| {}),
        perform: |lab| blocks::anywhere(lab).boxed(),
    },
    Experiment {
        name: "rows that are gone",
        settings: |dice| repairing(3, dice, |_| {}),
        perform: |lab| blocks::compacted_elsewhere(lab).boxed(),
    },
    Experiment {
        name: "damage during an upgrade",
        settings: |dice| repairing(3, dice, |_| {}),
        perform: |lab| blocks::during_upgrade(lab).boxed(),
    },
    Experiment {
        name: "interrupted rejoins",
        settings: |dice| repairing(3 + dice.index(3), dice, |_| {}),
        perform: |lab| rejoins::interrupted(lab).boxed(),
    },
    Experiment {
        name: "rejoins without a quorum",
        settings: |dice| repairing(3, dice, |_| {}),
        perform: |lab| rejoins::without_quorum(lab).boxed(),
    },
    Experiment {
        name: "rejoins in a grown cluster",
        settings: |dice| repairing(1, dice, |_| {}),
        perform: |lab| rejoins::in_grown_cluster(lab).boxed(),
    },
    Experiment {
        name: "rejoins between disagreeing members",
        settings: |dice| repairing(3, dice, |it| it.initial_corrupt_check = false),
        perform: |lab| wrong_data::disputed(lab).boxed(),
    },
    Experiment {
        name: "outvoted members",
        settings: |dice| {
            let is_checked_at_start = dice.percent(40);
            repairing(3, dice, |it| {
                (it.corrupt_check_time, it.initial_corrupt_check) =
                    (Duration::from_secs(1), is_checked_at_start)
            })
        },
        perform: |lab| wrong_data::outvoted(lab).boxed(),
    },
    Experiment {
        name: "starts beside a wrong member",
        settings: checked_at_start,
        perform: |lab| wrong_data::wrong_member_first(lab).boxed(),
    },
    Experiment {
        name: "disputes beside a lagging member",
        settings: checked_at_start,
        perform: |lab| wrong_data::lagging_witness(lab).boxed(),
    },
    Experiment {
        name: "snapshots of a wrong leader",
        settings: |dice| {
            repairing(3, dice, |it| {
                (it.corrupt_check_time, it.initial_corrupt_check) = (Duration::ZERO, true);
                (it.snapshot_count, it.snapshot_catchup_entries) = (5, 2);
            })
        },
        perform: |lab| wrong_data::wrong_snapshot(lab).boxed(),
    },
];

/// Runs in the drill of divergence, because the members reach different revisions on purpose.
pub(super) const AHEAD: Experiment = Experiment {
    name: "wrong members that are ahead",
    settings: |dice| {
        repairing(3, dice, |it| {
            (it.corrupt_check_time, it.initial_corrupt_check) = (Duration::from_secs(1), false)
        })
    },
    perform: |lab| wrong_data::ahead(lab).boxed(),
};

/// In this time, all members commit their rows.
const COMMIT_MS: u64 = 400;

fn repairing(members: usize, dice: &mut Dice, edit: impl FnOnce(&mut Config)) -> ClusterConfig {
    settings(members, |it| {
        (it.self_repair, it.strict_reconfig_check) = (true, false);
        (it.wal_segment_bytes, it.sizes.row_cache_bytes) = (8 << 10, 0);
        it.sizes.unsynced_bytes = *dice.pick(&[1 << 10, 1 << 20]);
        it.sizes.chunk_bytes = *dice.pick(&[2 << 10, 1 << 20]);
        it.sizes.chunk_rows = *dice.pick(&[4, 1_000]);
        edit(it);
    })
}

fn checked_at_start(dice: &mut Dice) -> ClusterConfig {
    repairing(3, dice, |it| {
        (it.corrupt_check_time, it.initial_corrupt_check) = (Duration::ZERO, true)
    })
}

impl Lab {
    /// Writes and overwrites keys, and may compact some of them. Returns the last revision.
    async fn write_history(&mut self) -> Checked<i64> {
        let (client, mut revision) = (self.ready().await?, 0);
        for _ in 0..self.dice.between(15..=30) {
            let key = format!("key-{}", self.dice.below(16));
            revision = put(&client, &key, *self.dice.pick(&[0, 40, 300, 300, 2_500])).await?;
            wait(*self.dice.pick(&[0, 0, 0, 30])).await;
        }
        if self.dice.percent(50) {
            compact(&client, revision - self.dice.between(1..=10) as i64).await?;
        }
        wait(2 * COMMIT_MS).await;
        Ok(revision)
    }

    async fn all_keys(&self, member: usize) -> Checked<Vec<KeyValue>> {
        let request = RangeRequest {
            key: "\0".into(),
            range_end: "\0".into(),
            serializable: true,
            ..Default::default()
        };
        Ok(succeed("a read", self.connect(member).await?.kv().range(request)).await?.kvs)
    }

    /// Requires that all members have the keys `expected`, and the same history.
    async fn require_keys(&self, expected: &[KeyValue]) -> Checked {
        let mut hashes = Vec::new();
        for member in self.members.all() {
            self.await_service(member).await?;
            let mut maintenance = self.connect(member).await?.maintenance();
            hashes
                .push(succeed("a hash", maintenance.hash_kv(HashKvRequest::default())).await?.hash);
            require(self.all_keys(member).await? == expected, || {
                format!("member {member} has other keys after the repair")
            })?;
        }
        require(hashes.iter().all(|it| *it == hashes[0]), || {
            format!("the members have the hashes {hashes:?}")
        })
    }

    fn has_set_aside(&self, member: usize) -> bool {
        self.files(member)
            .keys()
            .any(|name| name.contains(".damaged-") || name.contains(".diverged-"))
    }

    /// Writes as soon as the leader has cleared the CORRUPT alarm.
    async fn await_write(&self, member: usize) -> Checked {
        let end = self.now() + super::REACTION;
        loop {
            match put(&self.connect(member).await?, "last", 0).await {
                Err(_) if self.now() < end => wait(100).await,
                result => return result.map(drop),
            }
        }
    }

    /// Restarts the member whenever it stops, as the daemon does, until it has replaced its files.
    async fn await_replacement(&self, member: usize) -> Checked {
        let end = self.now() + 2 * super::REACTION;
        while !self.has_set_aside(member) {
            require(self.now() < end, || format!("member {member} sets no files aside"))?;
            wait(50).await;
            self.members.cluster.restart(member);
        }
        self.await_service(member).await
    }
}
