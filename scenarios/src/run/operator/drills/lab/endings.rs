//! A member that must stop ends its process soon, whatever it is doing.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use detcd_node::storage::STATE_FILE;
use futures_util::FutureExt;
use sim::disk::{Aim, Call, Faults};

use super::damaged_files::small_segments;
use super::stalls::SEGMENTS;
use super::{Experiment, Lab, REACTION, in_background, put, settings, wait};
use crate::run::operator::drills::requests::urls;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENTS: [Experiment; 3] = [
    Experiment {
        name: "busy members",
        settings: |_| settings(3, |it| it.strict_reconfig_check = false),
        perform: |lab| busy_members(lab).boxed(),
    },
    Experiment {
        name: "failing starts",
        settings: small_segments,
        perform: |lab| failing_starts(lab).boxed(),
    },
    Experiment {
        name: "failing stops",
        settings: |_| settings(1, |it| it.flush_interval = Duration::from_secs(60)),
        perform: |lab| failing_stop(lab).boxed(),
    },
];

const ROUNDS: usize = 3;
const WRITERS: usize = 3;

impl Lab {
    fn fail_always(&self, member: usize, call: Call, files: &str) {
        let disk = self.members.host(member).disk().clone();
        disk.set_faults(|faults| _ = faults.fails.insert(call, Aim::always(files)));
    }

    fn strikes(&self, member: usize) -> u64 {
        self.members.host(member).disk().strikes().values().sum()
    }

    fn cure(&self, member: usize) {
        self.members.host(member).disk().set_faults(|faults| *faults = Faults::default());
    }

    /// Sends some of the requests that take long.
    fn occupy(&mut self, client: &Client<Channel>) {
        let (target_id, client) = (self.id(3), client.clone());
        for _ in 0..WRITERS {
            let client = client.clone();
            in_background(async move {
                for _ in 0..40 {
                    put(&client, "a", 0).await?;
                }
                Checked::Ok(())
            });
        }
        let (kind, pause) = (self.dice.below(5), self.dice.between(0..=20));
        in_background(async move {
            wait(pause).await;
            let mut maintenance = client.maintenance();
            match kind {
                0 | 1 => _ = maintenance.move_leader(MoveLeaderRequest { target_id }).await,
                2 => _ = maintenance.defragment(DefragmentRequest {}).await,
                3 => _ = maintenance.hash_kv(HashKvRequest::default()).await,
                _ => {
                    let add = MemberAddRequest { peer_ur_ls: urls(1), is_learner: true };
                    _ = client.cluster().member_add(add).await;
                }
            }
        });
    }
}

/// The member gets SIGTERM, or its log fails. Its peers may be paused or unreachable.
async fn busy_members(mut lab: Lab) -> Checked {
    let cluster = lab.members.cluster.clone();
    for _ in 0..ROUNDS {
        let clients = [lab.ready().await?, lab.connect(2).await?];
        let (victim, strikes) = (*lab.dice.pick(&[1, 1, 1, 2]), lab.strikes(1) + lab.strikes(2));
        let is_paused = lab.dice.percent(40);
        if is_paused {
            lab.members.host(3).pause();
        }
        clients.iter().for_each(|client| lab.occupy(client));
        wait(lab.dice.between(0..=25)).await;
        let is_asked = lab.dice.percent(50);
        if is_asked {
            cluster.terminate(victim);
        } else {
            lab.members.may_stop(victim, Some(REACTION));
            lab.fail_always(victim, Call::Sync, "wal");
        }
        if lab.dice.percent(60) {
            wait(lab.dice.between(0..=15)).await;
            cluster.isolate(victim);
        }
        let has_failed = || lab.strikes(1) + lab.strikes(2) > strikes;
        if is_asked || within(Duration::from_secs(1), has_failed).await {
            lab.await_exit(victim).await?;
        }
        // A failed sync leaves data in the page cache that is not on the disk.
        cluster.power_loss(victim);
        lab.cure(victim);
        if is_paused {
            lab.members.host(3).resume();
        }
        lab.repair();
        lab.settle().await?;
    }
    Ok(())
}

/// During the start, one kind of disk call begins to fail. The member must not hang, or ignore the error.
async fn failing_starts(mut lab: Lab) -> Checked {
    let mut files = lab.prepare_files().await?;
    files.insert(format!("{STATE_FILE}.new-7"), vec![1]);
    for call in Call::ALL {
        for prefix in ["", "wal", STATE_FILE, SEGMENTS] {
            lab.start_on(1, &files);
            lab.members.may_stop(1, Some(REACTION));
            if lab.dice.percent(50) {
                wait(lab.dice.between(0..=12)).await;
            }
            let strikes = lab.strikes(1);
            lab.fail_always(1, call, prefix);
            let (host, cluster) = (lab.members.host(1), &lab.members.cluster);
            let has_begun = within(REACTION, || !host.is_running() || cluster.look(1, 0).is_some());
            require(has_begun.await, || format!("a start hangs if {call} of {prefix}* fails"))?;
            if lab.strikes(1) > strikes {
                let has_ended = within(REACTION, || !host.is_running()).await;
                require(has_ended, || format!("a start ignores that {call} of {prefix}* fails"))?;
            }
        }
    }
    lab.accepts("a healthy disk", &files).await
}

/// The last commit fails. The member logs the error, and its log still has the write.
async fn failing_stop(mut lab: Lab) -> Checked {
    let errors = || sim::log::warnings().get("storage failed").copied().unwrap_or(0);
    let (before, revision) = (errors(), put(&lab.ready().await?, "a", 0).await?);
    lab.members.may_stop(1, Some(REACTION));
    let call = *lab.dice.pick(&[Call::Write, Call::Sync]);
    let files = *lab.dice.pick(&[STATE_FILE, SEGMENTS]);
    lab.fail_always(1, call, files);
    lab.shut_down(1).await?;
    require(errors() == before + 1, || format!("a stop does not report a failed {call} once"))?;
    lab.members.cluster.power_loss(1);
    lab.cure(1);
    lab.repair();
    let next = put(&lab.ready().await?, "a", 0).await?;
    require(next == revision + 1, || "a failed stop loses a write".to_owned())
}
