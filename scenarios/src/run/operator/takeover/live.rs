//! The takeover while etcd still runs. Members begin at different times, find a corrupt etcd, and lose the
//! power of detcd's disk. The operator follows the advice of the command.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_node::runtime::{Disk, Runtime};
use detcd_node::state::{LoadedIndex, State};
use detcd_node::storage::{self, Storage};
use detcd_node::takeover::Folders;
use detcd_node::takeover::live::{self, Etcd, MoveError};
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, try_join_all};
use openraft_rt::{AsyncRuntime, Select2, Watch};
use sim::SimRuntime;
use sim::disk::SimDisk;

use super::etcd_log::Ending;
use super::running_etcd::{Cluster, RunningEtcd, TICK};
use super::tail::Tail;
use super::{LEASE_TTL_MIN, NEVER, Takeover, failed, require_voters, take_over};
use crate::dice::Dice;
use crate::run::operator::mistakes::{Checked, Trouble, require, write_all};
use crate::run::shared::Shared;

/// A live takeover of a small database makes about this many disk calls.
const DISK_CALLS: u64 = 200;
const LIMIT: Duration = Duration::from_secs(400);

struct Mover {
    member: usize,
    etcd: RunningEtcd,
    folders: Folders,
    disk: SimDisk,
    delay: Duration,
    /// The disk calls at which the first attempts lose power.
    losses: Vec<u64>,
}

impl Takeover {
    /// Moves the members in `order`, which is the order of `ending.voters`. Returns the allowed states.
    pub(super) async fn move_live(
        &mut self,
        order: &[usize],
        (ending, tail): (Ending, Tail),
        database: Vec<u8>,
    ) -> Checked<Vec<String>> {
        let disks: Vec<_> = order.iter().map(|member| self.new_disk("etcd", *member)).collect();
        let mounts = disks.iter().map(SimDisk::mount).collect();
        let file = tail.missing.as_ref().map_or(database.clone(), |it| it.database(ending.applied));
        let voters = ending.voters.clone();
        let cluster = Shared::new(Cluster::new(ending, tail, mounts, self.dice.clone()));
        let (files, snapshot) =
            ([("db".to_owned(), database.clone())].into(), Bytes::from(database));
        let mut movers = Vec::new();
        for (place, (member, disk)) in order.iter().zip(&disks).enumerate() {
            let mount = Arc::new(disk.mount());
            write_all(&*mount, &files);
            let folders = Folders { snap: mount.clone(), wal: mount };
            require_voters(*member, &folders, &voters)?;
            let (cluster, snapshot) = (cluster.clone(), snapshot.clone());
            let disk = self.new_disk("takeover", *member);
            movers.push(Mover {
                member: *member,
                etcd: RunningEtcd {
                    cluster,
                    place,
                    snapshot,
                    is_corrupt: self.dice.percent(20),
                    disk: disk.clone(),
                    database: file.clone(),
                },
                folders,
                disk,
                delay: delay(&mut self.dice),
                losses: (0..self.dice.below(3))
                    .map(|_| self.dice.between(1..=DISK_CALLS))
                    .collect(),
            });
        }
        let serving = async {
            for _ in 0..LIMIT.as_millis() / TICK.as_millis() {
                SimRuntime::sleep(TICK).await;
                cluster.lock().tick();
            }
        };
        let runs: Vec<_> = movers.iter_mut().map(|mover| mover.run().boxed()).collect();
        let moving = try_join_all(runs);
        match SimRuntime::select2(Box::pin(moving), Box::pin(serving)).await {
            Select2::First(moved) => moved?,
            Select2::Second(()) => {
                return Err(Trouble::Violation("the live takeover does not end".into()));
            }
        };
        require(!cluster.lock().was_killed_early, || {
            "an etcd was killed before every member had a verified copy".to_owned()
        })?;
        for mover in movers {
            self.adopt_files(mover.member, &mover.disk, mover.folders).await?;
        }
        Ok(cluster.lock().allowed_states())
    }
}

/// A long delay makes the other members compact while they wait.
fn delay(dice: &mut Dice) -> Duration {
    if dice.percent(10) { dice.millis(30_000..=40_000) } else { dice.millis(0..=4_000) }
}

impl Mover {
    async fn run(&mut self) -> Checked {
        SimRuntime::sleep(self.delay).await;
        let (member, mut index) = (self.member, None);
        while self.etcd.is_running() {
            index = self.attempt().await?;
        }
        // The recovery loses power too.
        let call = self.etcd.cluster.lock().dice.between(1..=DISK_CALLS / 2);
        self.disk.power_loss_at(call);
        let _interrupted = take_over(Arc::new(self.disk.mount()), self.folders.clone()).await;
        self.disk.power_loss_at(NEVER);
        let disk = Arc::new(self.disk.mount());
        take_over(disk.clone(), self.folders.clone()).await.map_err(|it| failed(member, &it))?;
        self.etcd.cluster.lock().note_move(self.etcd.place);
        let Some(index) = index else { return Ok(()) };
        let fits =
            fits_database::<SimRuntime>(index, disk).await.map_err(|it| failed(member, &it))?;
        require(fits, || format!("member {member} keeps an index that differs from its database"))
    }

    async fn attempt(&mut self) -> Checked<Option<LoadedIndex>> {
        let loss = self.losses.pop();
        self.disk.power_loss_at(loss.unwrap_or(NEVER));
        let (disk, folders) = (Arc::new(self.disk.mount()), self.folders.clone());
        let staged = live::stage::<SimRuntime>(disk, folders, LEASE_TTL_MIN, &self.etcd).await;
        self.disk.power_loss_at(NEVER);
        self.disk.power_loss();
        if !self.etcd.is_running() {
            // Like the snapshot, the database of a killed etcd can lack an entry.
            let files = [("db".to_owned(), self.etcd.snapshot.to_vec())].into();
            write_all(&*self.folders.snap, &files);
        }
        let is_whole = self.etcd.cluster.lock().is_whole();
        match staged {
            Ok(index) => return Ok(Some(index)),
            Err(MoveError::Differs(_)) if self.etcd.is_corrupt => self.etcd.is_corrupt = false,
            Err(MoveError::LeftBehind) => self.etcd.kill().await.map_err(Trouble::Violation)?,
            Err(MoveError::Files(_)) if loss.is_some() || self.etcd.loses_power_after_kill() => {}
            Err(MoveError::Etcd(_)) if !is_whole => {}
            Err(error) => return Err(failed(self.member, &error)),
        }
        Ok(None)
    }
}

fn fits_database<R: Runtime>(
    index: LoadedIndex,
    disk: Arc<dyn Disk>,
) -> BoxFuture<'static, Result<bool, storage::Error>> {
    Box::pin(async move {
        let owner = Storage::<R>::identify(disk.clone()).await?;
        let (_, durable) = R::Watch::channel(None);
        let (storage, _) =
            Storage::<R>::open(disk, owner, storage::Options::default(), durable).await?;
        let (is_reused, mut summaries) = (index.fits(&storage), Vec::new());
        for index in [Some(index), None] {
            let state = State::resume(storage.clone(), index).await?;
            let machine =
                state.with_machine(|it| (it.digest(), it.key_count(), it.compaction_pending()));
            summaries.push((machine, state.newest_hash().await.ok()));
        }
        storage.stop().await;
        Ok(is_reused && summaries[0] == summaries[1])
    })
}
