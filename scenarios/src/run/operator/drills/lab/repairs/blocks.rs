//! Damages the database of running members.

use std::time::Duration;

use detcd_api::etcdserverpb::*;
use futures_util::TryStreamExt;
use futures_util::future::try_join_all;

use super::super::components::in_format_1;
use super::super::{Lab, compact, defragment, filler, put, wait};
use super::COMMIT_MS;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, Trouble, require};

/// The first scrub begins after 60 flush intervals.
const SCRUB_MS: u64 = 8_000;
const VALUE_BYTES: usize = 200;

impl Lab {
    /// Flips a bit in the oldest stored value of `key`.
    fn damage_value(&self, member: usize, key: &str) -> Checked {
        let part = &filler(key.as_bytes(), VALUE_BYTES)[100..116];
        let mut segments =
            self.files(member).into_iter().filter(|(name, _)| name.ends_with(".seg"));
        let found = segments.find_map(|(name, bytes)| {
            Some((name, bytes.windows(part.len()).position(|it| it == part)?))
        });
        let (name, at) = found
            .ok_or_else(|| Trouble::Violation(format!("member {member} has not stored {key}")))?;
        self.members.host(member).disk().flip_bit(&name, 8 * at as u64).expect("the file exists");
        Ok(())
    }

    /// Makes each member read its damage in one of the ways in which blocks are read.
    async fn read_damage(&mut self, revision: i64) -> Checked {
        let clients = try_join_all(self.members.all().map(|it| self.connect(it))).await?;
        match self.dice.below(8) {
            0 => _ = try_join_all(self.members.all().map(|it| self.all_keys(it))).await?,
            1 => compact(&clients[0], revision).await?,
            2 => _ = try_join_all(clients.iter().map(defragment)).await?,
            3 => {
                for client in clients {
                    let file =
                        succeed("a snapshot", client.maintenance().snapshot(SnapshotRequest {}))
                            .await?;
                    let read = file.try_collect::<Vec<_>>().await;
                    read.map_err(|it| Trouble::Violation(format!("a snapshot fails: {it}")))?;
                }
            }
            4 => {
                self.members.all().for_each(|it| self.members.cluster.power_loss(it));
                self.repair();
            }
            // The hashes of `require_keys` find the damage.
            _ => {}
        }
        Ok(())
    }

    /// Requires that the repairs have reached the disks, and needed no copy of the whole state.
    async fn require_mended_files(&self) -> Checked {
        for member in self.members.all() {
            require(!self.has_set_aside(member), || {
                format!("member {member} copies the whole state")
            })?;
            self.members.cluster.power_loss(member);
            self.members.cluster.restart_founder_with(member, |it| it.self_repair = false);
        }
        Ok(())
    }
}

/// Each member loses another row.
pub(super) async fn on_all_members(mut lab: Lab) -> Checked {
    let mut revision = 0;
    for member in lab.members.all() {
        put(&lab.ready().await?, &format!("lost by {member}"), VALUE_BYTES).await?;
        revision = lab.write_history().await?;
        // This value ends the block, so that no rewrite puts two of the lost rows into one block.
        put(&lab.connect(1).await?, &format!("after {member}"), 5_000).await?;
    }
    wait(COMMIT_MS).await;
    let expected = lab.all_keys(1).await?;
    lab.members.all().try_for_each(|it| lab.damage_value(it, &format!("lost by {it}")))?;
    lab.read_damage(revision).await?;
    lab.require_keys(&expected).await?;
    wait(2 * COMMIT_MS).await;
    lab.require_mended_files().await?;
    lab.require_keys(&expected).await
}

/// Only the scrub reads the damage, which may hit blocks, sorted keys and the manifest.
pub(super) async fn anywhere(mut lab: Lab) -> Checked {
    lab.write_history().await?;
    let (expected, member) = (lab.all_keys(1).await?, lab.any_member());
    let mut files = Vec::from_iter(lab.files(member));
    files.retain(|(name, _)| name.starts_with("state"));
    let disk = lab.members.host(member).disk().clone();
    for _ in 0..lab.dice.between(1..=4) {
        let (name, bytes) = lab.dice.pick(&files);
        // The sorted keys are a small part at the end of a segment.
        let span = bytes.len().min(*lab.dice.pick(&[100, usize::MAX]));
        let at = (bytes.len() - 1 - lab.dice.index(span)) as u64;
        let damaged = if lab.dice.percent(60) {
            disk.flip_bit_under_cache(name, 8 * at)
        } else {
            disk.break_sector(name, at / 512)
        };
        damaged.expect("the file exists");
    }
    wait(SCRUB_MS).await;
    lab.require_mended_files().await?;
    lab.require_keys(&expected).await
}

/// The others have compacted a damaged row and freed its space, so the member needs their whole state.
pub(super) async fn compacted_elsewhere(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    put(&client, "old", VALUE_BYTES).await?;
    put(&client, "new", 0).await?;
    wait(COMMIT_MS).await;
    lab.members.cluster.isolate(3);
    lab.members.may_stop(3, Some(Duration::from_secs(60)));
    lab.damage_value(3, "old")?;
    compact(&client, put(&client, "old", 0).await?).await?;
    wait(COMMIT_MS).await;
    defragment(&client).await?;
    defragment(&lab.connect(2).await?).await?;
    let expected = lab.all_keys(1).await?;
    if lab.dice.percent(50) {
        lab.members.cluster.kill(3);
    }
    lab.repair();
    lab.await_replacement(3).await?;
    lab.require_keys(&expected).await
}

/// During an upgrade, a member fetches no rows from its peers. It rebuilds a damaged block from its file of format 1.
pub(super) async fn during_upgrade(mut lab: Lab) -> Checked {
    put(&lab.ready().await?, "lost", VALUE_BYTES).await?;
    lab.write_history().await?;
    let (expected, cluster) = (lab.all_keys(1).await?, &lab.members.cluster);
    cluster.kill(3);
    cluster.kill(2);
    lab.start_on(2, &in_format_1(&lab.files(2)).await?);
    lab.await_service(2).await?;
    lab.members.may_stop(2, Some(Duration::from_secs(60)));
    lab.damage_value(2, "lost")?;
    wait(SCRUB_MS).await;
    require(!lab.members.is_up(2), || "member 2 runs on with a damaged block".to_owned())?;
    cluster.restart(2);
    lab.await_service(2).await?;
    require(!lab.has_set_aside(2), || "member 2 rejoins without a quorum".to_owned())?;
    lab.repair();
    lab.require_keys(&expected).await
}
