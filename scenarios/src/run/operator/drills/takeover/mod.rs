//! The drill in which the cluster turns out to be a killed etcd cluster, and takes over its files.
//!
//! A snapshot serves as etcd's database. The logs continue after it, and differ from member to member.

mod etcd_log;

use std::sync::Arc;
use std::time::Duration;

use detcd_api::etcdserverpb::{PutRequest, RangeRequest, SnapshotRequest};
use detcd_api::mvccpb::KeyValue;
use detcd_node::etcd_format::SnapshotContent;
use detcd_node::runtime::{Disk, Runtime};
use detcd_node::storage::STATE_FILE;
use detcd_node::takeover::{self, Folders, TakeoverError};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::disk::{Mount, SimDisk};
use tonic::Response;

use self::etcd_log::Ending;
use super::requests::{accepted, answer};
use super::{ATTEMPTS, Instructor, within};
use crate::run::operator::mistakes::{Checked, Trouble, files_of, require, write_all};
use crate::workload::HASH_BYTES;

const LEASE_TTL_MIN: i64 = 2;
/// A takeover of a small database makes about this many disk calls.
const DISK_CALLS: u64 = 120;

impl Instructor {
    /// Any quorum serves the database's keys and all acknowledged puts, even if takeovers lose power halfway.
    pub(super) async fn takeover(&mut self) -> Checked {
        let source = self.leader_among(1)?;
        if self.plan.quota > 0 {
            return Err(Trouble::Unsuitable);
        }
        let (cluster_id, before) = self.keys(source).await?;
        let database = self.database(source).await?;
        let stored = SnapshotContent::open(&&database[..]).and_then(|content| content.membership());
        let stored = stored.map_err(|error| Trouble::Violation(format!("a snapshot: {error}")))?;
        let (order, quorum) = (self.shuffled(), self.members.count() / 2 + 1);
        let ids = order.iter().map(|member| self.members.id(*member).ok_or(Trouble::Unsuitable));
        let (ids, puts) = (ids.collect::<Checked<Vec<_>>>()?, self.dice.between(0..=12));
        let ending = Ending {
            cluster_id,
            applied: stored.applied,
            term: stored.term.unwrap_or_default(),
            leader: ids[0],
            puts,
            acknowledged: self.dice.between(0..=puts),
        };
        let cluster = self.members.cluster.clone();
        cluster.observed().tolerate_violations();
        order.iter().for_each(|member| cluster.lose_disk(*member));
        for (place, (member, id)) in order.into_iter().zip(ids).enumerate() {
            let mut files = ending.files(id, place < quorum, &mut self.dice);
            files.push(("db".to_owned(), database.clone()));
            self.convert(member, files).await?;
        }
        let mut first = None;
        for (place, member) in self.shuffled().into_iter().enumerate() {
            cluster.restart(member);
            if place + 1 >= quorum {
                let keys = self.keys_after_start(member).await?;
                check_keys(&keys, &before, &ending)?;
                require(*first.get_or_insert_with(|| keys.clone()) == keys, || {
                    format!("member {member} has other keys than the first quorum")
                })?;
            }
        }
        let mut kv = self.connect(source).await?.kv();
        accepted("a put", answer(kv.put(PutRequest::new("after", ""))).await).map(drop)
    }

    fn shuffled(&mut self) -> Vec<usize> {
        let mut rest: Vec<usize> = self.members.all().collect();
        (1..=rest.len()).rev().map(|count| rest.swap_remove(self.dice.index(count))).collect()
    }

    /// Returns the cluster id and all keys.
    async fn keys(&self, member: usize) -> Checked<(u64, Vec<KeyValue>)> {
        let mut kv = self.connect(member).await?.kv();
        let read = accepted("a read", answer(kv.range(RangeRequest::between("\0", "\0"))).await)?;
        Ok((read.header.unwrap_or_default().cluster_id, read.kvs))
    }

    async fn keys_after_start(&self, member: usize) -> Checked<Vec<KeyValue>> {
        let (members, limit) = (&self.members, self.plan.election_timeout * 10);
        within(limit, || members.leader().is_some() && members.cluster.look(member, 0).is_some())
            .await;
        for _ in 1..ATTEMPTS {
            if let Ok((_, keys)) = self.keys(member).await {
                return Ok(keys);
            }
            SimRuntime::sleep(Duration::from_secs(1)).await;
        }
        Ok(self.keys(member).await?.1)
    }

    async fn database(&self, member: usize) -> Checked<Vec<u8>> {
        let mut maintenance = self.connect(member).await?.maintenance();
        let mut parts =
            accepted("a snapshot", answer(maintenance.snapshot(SnapshotRequest {})).await)?;
        let mut file = Vec::new();
        while let Some(part) = accepted(
            "a snapshot",
            answer(async { parts.message().await.map(Response::new) }).await,
        )? {
            file.extend(part.blob);
        }
        file.truncate(file.len().saturating_sub(HASH_BYTES));
        Ok(file)
    }

    /// Converts etcd's `files` onto the member's disk. The first attempts lose power.
    async fn convert(&mut self, member: usize, files: Vec<(String, Vec<u8>)>) -> Checked {
        let world = &self.members.world;
        let new_disk = |name| {
            SimDisk::new(&format!("{name}-{member}"), world.streams(), world.trace().clone())
        };
        let (etcd, scratch) = (Arc::new(new_disk("etcd").mount()), new_disk("takeover"));
        write_all(&*etcd, &files.into_iter().collect()).expect("the disk has no fault");
        let folders = Folders { snap: etcd.clone(), wal: etcd };
        let mut losses = self.dice.below(3);
        loop {
            scratch.power_loss_at(if losses > 0 {
                self.dice.between(1..=DISK_CALLS)
            } else {
                1 << 60
            });
            match take_over(Arc::new(scratch.mount()), folders.clone()).await {
                Ok(()) => break,
                Err(_) if losses > 0 => losses -= 1,
                Err(error) => return Err(Trouble::Violation(format!("member {member}: {error}"))),
            }
        }
        scratch.power_loss();
        let disk = self.members.host(member).disk().mount();
        write_all(&disk, &files_of(&scratch)).expect("the disk has no fault");
        Ok(())
    }
}

/// The steps of the daemon's start on etcd's directory.
async fn take_over(disk: Arc<Mount>, folders: Folders) -> Result<(), TakeoverError> {
    if !takeover::is_staged(&*disk)? {
        if disk.list()?.iter().any(|name| name == STATE_FILE) {
            return Ok(());
        }
        takeover::stage::<SimRuntime>(disk.clone(), folders, LEASE_TTL_MIN).await?;
    }
    let finish = move || takeover::publish(&*disk).and_then(|()| takeover::conclude(&*disk));
    Ok(SimRuntime::blocking(finish).await?)
}

/// The keys must be those from `before`, and a prefix of the puts that includes the acknowledged ones.
fn check_keys(keys: &[KeyValue], before: &[KeyValue], ending: &Ending) -> Checked {
    let (mut new, old): (Vec<_>, Vec<_>) =
        keys.iter().partition(|kv| kv.key.starts_with(b"takeover/"));
    require(old.into_iter().eq(before), || "the keys differ from etcd's database".to_owned())?;
    new.sort_by_key(|kv| kv.mod_revision);
    let names: Vec<_> = new.iter().map(|kv| String::from_utf8_lossy(&kv.key)).collect();
    let is_prefix = (1..).zip(&names).all(|(put, name)| *name == etcd_log::key(put));
    require(
        is_prefix && (ending.acknowledged..=ending.puts).contains(&(names.len() as u64)),
        || {
            format!(
                "the cluster has {names:?}, but etcd has acknowledged {} puts",
                ending.acknowledged
            )
        },
    )
}
