//! Moves the leader at random moments, and compares the time that a lease has left with the checkpoint rules.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;

use super::{Experiment, Lab, settings, wait};
use crate::run::operator::drills::leases::{renew, time_left};
use crate::run::operator::drills::requests::{accepted, succeed};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "checkpoints",
    settings: |_| {
        settings(2, |it| {
            (it.heartbeat_interval_ms, it.election_timeout_ms) = (500, 1_000 * EXTENSION as u64);
            it.lease_checkpoint_interval = Duration::from_secs(1);
        })
    },
    perform: |lab| perform(lab).boxed(),
};

const TTL: i64 = 300;
/// The election timeout in seconds. A new leader extends each lease by this time.
const EXTENSION: i64 = 4;
/// A checkpoint is at most one interval and one tick old, and rounds up. The answer of `LeaseTimeToLive` rounds down.
const AGE_MAX: i64 = 3;
/// This lease ends first, although it has the higher id.
const SHORTER: i64 = 2;

async fn perform(mut lab: Lab) -> Checked {
    let (clients, mut leader) = ([lab.ready().await?, lab.connect(2).await?], 0);
    for (id, ttl) in [(1, 2 * TTL), (SHORTER, TTL)] {
        succeed("a grant", clients[0].lease().lease_grant(LeaseGrantRequest { id, ttl })).await?;
    }
    for _ in 0..6 {
        if lab.dice.percent(30) {
            accepted("a renewal", renew(&clients[leader], SHORTER).await)?;
        }
        let pause = *lab.dice.pick(&[0, 1_700, 1_700, 12_000]);
        wait(pause).await;
        let before = time_left(&clients[leader], SHORTER).await?;
        leader = 1 - leader;
        lab.make_leader(1 + leader).await?;
        let after = time_left(&clients[leader], SHORTER).await?;
        // Without a pause, the old leader writes no checkpoint. Its extension is then lost.
        let least = if pause == 0 { before } else { before.min(TTL) + EXTENSION };
        let due = least - 2..=(before + AGE_MAX).min(TTL) + EXTENSION;
        require(due.contains(&after), || {
            format!("a new leader changes the time of a lease from {before} s to {after} s")
        })?;

        // Only the leader knows the deadlines, so only the leader sorts by them.
        for (member, due) in [(leader, [SHORTER, 1]), (1 - leader, [1, SHORTER])] {
            let mut leases = clients[member].lease();
            let listed = succeed("the leases", leases.lease_leases(LeaseLeasesRequest {})).await?;
            require(listed.leases.iter().map(|it| it.id).eq(due), || {
                format!("a member lists {:?} instead of {due:?}", listed.leases)
            })?;
        }
    }
    Ok(())
}
