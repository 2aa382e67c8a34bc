//! The mistakes that replace the files of a member.

use std::collections::BTreeMap;

use detcd_node::runtime::Disk;
use sim::disk::SimDisk;

use super::{ATTEMPT, CarelessOperator, Checked, Trouble, require};

/// The content of each file, by its name.
pub(crate) type Files = BTreeMap<String, Vec<u8>>;

impl CarelessOperator {
    /// The member receives the lost entries again.
    pub(super) async fn roll_back_disk(&mut self) -> Checked {
        let (leader, follower) = self.leader_and_spare_follower()?;
        if self.dice.percent(40) {
            return self.roll_back_leader(leader).await;
        }
        let (before, voters) = (self.keys(follower)?, self.voters());
        self.cluster().kill(follower);
        let files = self.files(follower);
        self.cluster().restart(follower);
        self.write_some(&[leader], "newer than the copy").await;
        for member in voters.iter().copied().chain([follower]) {
            self.write(member, "newer than the copy").await?;
        }
        self.restart_on(follower, &files).await;
        self.converges(&voters, &before, "newer than the copy").await
    }

    /// The copy is taken while the leader runs, like a snapshot of its machine. The copy has the leader's current term.
    async fn roll_back_leader(&mut self, leader: usize) -> Checked {
        let (before, voters, files) = (self.keys(leader)?, self.voters(), self.files(leader));
        self.write_some(&[leader], "newer than the copy").await;
        self.write(leader, "newer than the copy").await?;
        // A voter that lacks committed entries could elect the rolled-back member, as with a lost disk.
        let last = |member: usize| {
            // A snapshot raises only the applied index.
            let status = self.members.status(member);
            status.durable.max(status.applied)
        };
        let have_all = || voters.iter().all(|member| last(*member) >= last(leader));
        self.wait_until(self.limit, have_all).await;
        require(have_all(), || "the voters do not catch up with their leader".to_owned())?;
        self.restart_on(leader, &files).await;
        self.converges(&voters, &before, "newer than the copy").await
    }

    /// The follower refuses another member's files. With missing files, it refuses to start or catches up.
    pub(super) async fn mix_up_files(&mut self) -> Checked {
        let (leader, follower) = self.leader_and_spare_follower()?;
        let (before, voters) = (self.keys(follower)?, self.voters());
        self.cluster().kill(follower);
        let own = self.files(follower);
        let (part, is_foreign) =
            (*self.dice.pick(&["state", "state.redb", "wal-"]), self.dice.percent(50));
        let mut files = own.clone();
        files.retain(|name, _| !name.starts_with(part));
        if is_foreign {
            files.extend(self.files(leader).into_iter().filter(|(name, _)| name.starts_with(part)));
        }
        self.write(leader, "newer than the mix-up").await?;
        self.restart_on(follower, &files).await;
        let has_stopped = || !self.members.is_up(follower);
        self.wait_until(self.limit, || {
            has_stopped() || self.has(follower, "newer than the mix-up")
        })
        .await;
        self.wait_until(ATTEMPT, has_stopped).await;
        if has_stopped() {
            self.restart_on(follower, &own).await;
        } else {
            require(!is_foreign, || {
                format!("member {follower} runs with `{part}*` of member {leader}")
            })?;
        }
        self.converges(&voters, &before, "newer than the mix-up").await
    }

    /// The other voters are a quorum without the follower.
    pub(super) fn leader_and_spare_follower(&mut self) -> Checked<(usize, usize)> {
        let leader = self.members.leader().ok_or(Trouble::Unsuitable)?;
        let follower = self.pick(|member| member != leader)?;
        let is_spare = 2 * (self.voters().len() - 1) > self.members.count();
        is_spare.then_some((leader, follower)).ok_or(Trouble::Unsuitable)
    }

    fn files(&self, member: usize) -> Files {
        files_of(self.members.host(member).disk())
    }

    async fn restart_on(&mut self, member: usize, files: &Files) {
        self.cluster().lose_disk(member);
        write_all(&self.members.host(member).disk().mount(), files);
        self.pause().await;
        self.cluster().restart(member);
        self.interrupt_start(member).await;
    }
}

pub(crate) fn files_of(disk: &SimDisk) -> Files {
    let read = |name: String| disk.current_bytes(&name).map(|bytes| (name, bytes));
    disk.names().into_iter().filter_map(read).collect()
}

#[track_caller]
pub(crate) fn write_all(disk: &dyn Disk, files: &Files) {
    let written = files.iter().try_for_each(|(name, bytes)| {
        let file = disk.open(name, true)?;
        file.write_at(0, bytes)?;
        file.sync()
    });
    written.and_then(|()| disk.sync_dir()).expect("the disk has no fault");
}
