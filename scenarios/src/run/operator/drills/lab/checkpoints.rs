//! Moves the leader, and compares the time that a lease has left with the checkpoint rules.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use sim::ClusterConfig;

use super::{Experiment, Lab, put, settings, wait};
use crate::dice::Dice;
use crate::run::operator::drills::leases::{renew, time_left};
use crate::run::operator::drills::requests::{accepted, succeed};
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment =
    Experiment { name: "checkpoints", settings: two_members, perform: |lab| perform(lab).boxed() };

pub(super) const LATE: Experiment = Experiment {
    name: "checkpoints after an expiry",
    settings: two_members,
    perform: |lab| delay_checkpoints(lab).boxed(),
};

pub(super) const SLOW: Experiment = Experiment {
    name: "renewals during a checkpoint",
    settings: |dice| {
        let mut config = two_members(dice);
        config.member.lease_checkpoint_interval = Duration::from_millis(INTERVAL_MILLIS);
        config
    },
    perform: |lab| renew_during_checkpoint(lab).boxed(),
};

/// A checkpoint interval that is much longer than the extension.
const INTERVAL_MILLIS: u64 = 10_000;
const STALL: Duration = Duration::from_millis(2_300);
const TTL: i64 = 300;
/// The election timeout in seconds. A new leader extends each lease by this time.
const EXTENSION: i64 = 4;
/// A checkpoint is at most one interval and one tick old, and rounds up. The answer of `LeaseTimeToLive` rounds down.
const AGE_MAX: i64 = 3;
/// This lease ends first, although it has the higher id.
const SHORTER: i64 = 2;

fn two_members(_: &mut Dice) -> ClusterConfig {
    settings(2, |it| {
        (it.heartbeat_interval_ms, it.election_timeout_ms) = (500, 1_000 * EXTENSION as u64);
        it.lease_checkpoint_interval = Duration::from_secs(1);
    })
}

/// A slow revocation delays the checkpoints of other leases until they have expired. The next leader must not give
/// those leases their full TTL.
async fn delay_checkpoints(lab: Lab) -> Checked {
    const SHORT: i64 = 20;
    let clients = [lab.ready().await?, lab.connect(2).await?];
    for (id, ttl) in [(1, SHORT), (2, SHORT + 1), (3, SHORT + 2)] {
        succeed("a grant", clients[0].lease().lease_grant(LeaseGrantRequest { id, ttl })).await?;
    }
    wait(1_000 * SHORT as u64 - 100).await;
    lab.stall(2, "wal", STALL, STALL);
    // The first revocation is among these two changes.
    put(&clients[0], "a", 0).await?;
    put(&clients[0], "a", 0).await?;
    lab.make_leader(2).await?;
    for id in 1..=3 {
        let left = time_left(&clients[1], id).await?;
        // The transfer comes before the leader's next search for expired leases, which would revoke the last one.
        let least = if id == 3 { 0 } else { -1 };
        require((least..=AGE_MAX + 2 + EXTENSION).contains(&left), || {
            format!("an expired lease gets {left} s more")
        })?;
    }
    Ok(())
}

/// The first checkpoint of a lease is slow. It must not undo a renewal that arrives meanwhile.
async fn renew_during_checkpoint(lab: Lab) -> Checked {
    let clients = [lab.ready().await?, lab.connect(2).await?];
    let grant = LeaseGrantRequest { id: 1, ttl: TTL };
    succeed("a grant", clients[0].lease().lease_grant(grant)).await?;
    wait(INTERVAL_MILLIS - 100).await;
    lab.stall(2, "wal", STALL, STALL);
    wait(1_000).await;
    accepted("a renewal", renew(&clients[0], 1).await)?;
    put(&clients[0], "a", 0).await?;
    lab.make_leader(2).await?;
    let left = time_left(&clients[1], 1).await?;
    require(left >= TTL, || {
        format!("a renewed lease has {left} of {TTL} s left under the next leader")
    })
}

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
        // The old leader writes no checkpoint without a pause, or while the time left rounds up to the TTL. Its
        // extension is then lost.
        let has_checkpoint = pause > 0 && before < TTL - 1;
        let least = if has_checkpoint { before + EXTENSION } else { before };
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
