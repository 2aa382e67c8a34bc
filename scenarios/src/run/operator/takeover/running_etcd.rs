//! A model of a running etcd cluster. It replicates prepared requests and the members' signals, and writes each
//! member's log in arbitrary pieces.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::etcdserverpb::{
    DeleteRangeRequest, InternalRaftRequest, RangeRequest, RangeResponse,
};
use detcd_api::raftpb::{Entry, HardState};
use detcd_node::etcd_format::FileMember;
use detcd_node::runtime::Disk;
use detcd_node::takeover::live::{Etcd, Progress, Signal};
use futures_util::future::{BoxFuture, ready};
use futures_util::stream::{self, BoxStream};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use sim::disk::{Mount, SimDisk};

use super::etcd_log::{Ending, Log, STATE, abandoned, entry};
use super::tail::Tail;
use crate::dice::Dice;
use crate::run::operator::mistakes::write_all;
use crate::run::shared::Shared;

pub(super) const TICK: Duration = Duration::from_millis(20);
const CALLS_AFTER_KILL: u64 = 10;

pub(super) struct Cluster {
    ending: Ending,
    tail: Tail,
    pub(super) dice: Dice,
    /// The leader's entries after `ending.applied`, each with the number of requests up to it.
    entries: Vec<(Entry, usize)>,
    committed: usize,
    term: u64,
    members: Vec<Member>,
    /// The members that have got a correct answer to a read.
    verified: BTreeSet<u64>,
    is_switching: bool,
    pub(super) was_killed_early: bool,
}

struct Member {
    disk: Mount,
    log: Log,
    /// The number of entries in `log`, and how many of them are completely on the disk.
    received: usize,
    stored: usize,
    /// The position of the first byte of `log` that is not on the disk: a file and an offset.
    written: (usize, usize),
    runs: bool,
    has_moved: bool,
    has_applied_signal: bool,
    loses_power: bool,
}

impl Member {
    /// Writes at most `bytes`.
    fn write(&mut self, mut bytes: usize) {
        for (number, (name, content)) in self.log.files.iter().enumerate().skip(self.written.0) {
            let start = if number == self.written.0 { self.written.1 } else { 0 };
            let end = content.len().min(start.saturating_add(bytes));
            let file = self.disk.open(name, true);
            let written = file.and_then(|file| file.write_at(start as u64, &content[start..end]));
            written.expect("the disk has no fault");
            (self.written, bytes) = ((number, end), bytes - (end - start));
            if end < content.len() {
                return;
            }
        }
        self.stored = self.received;
    }
}

impl Cluster {
    /// `disks` are in the order of `ending.voters`.
    pub(super) fn new(ending: Ending, tail: Tail, disks: Vec<Mount>, mut dice: Dice) -> Self {
        let last = tail.missing.as_ref().map(|it| it.entry.clone()).unwrap_or_default();
        let members = ending.voters.iter().zip(disks).map(|(id, disk)| {
            let log = ending.applied_log(*id, &last, &mut dice);
            Member {
                disk,
                log,
                received: 0,
                stored: 0,
                written: (0, 0),
                runs: true,
                has_moved: false,
                has_applied_signal: false,
                loses_power: false,
            }
        });
        let mut cluster = Self {
            members: members.collect(),
            term: ending.term,
            ending,
            tail,
            dice,
            entries: Vec::new(),
            committed: 0,
            verified: BTreeSet::new(),
            is_switching: false,
            was_killed_early: false,
        };
        cluster.append(Entry::default(), 0);
        (0..cluster.tail.settled).for_each(|_| cluster.append_request());
        (0..cluster.members.len()).for_each(|place| cluster.replicate(place, usize::MAX));
        cluster
    }

    /// The states that include all acknowledged requests.
    pub(super) fn allowed_states(&self) -> Vec<String> {
        self.tail.states[self.requests_in(self.committed)..=self.requests_in(self.entries.len())]
            .to_vec()
    }

    pub(super) fn is_whole(&self) -> bool {
        self.members.iter().all(|member| member.runs)
    }

    pub(super) fn note_move(&mut self, place: usize) {
        self.members[place].has_moved = true;
    }

    pub(super) fn tick(&mut self) {
        // Half of the requests wait for etcd's last moments.
        let is_due = match self.is_switching {
            true => self.dice.percent(60),
            false => {
                self.dice.percent(10)
                    && self.requests_in(self.entries.len()) < self.tail.entries.len() / 2
            }
        };
        if is_due {
            self.append_request();
        }
        if self.is_whole() && self.members.len() > 2 && self.dice.percent(2) {
            return self.replace_leader();
        }
        for place in 0..self.members.len() {
            let bytes = if self.dice.percent(75) { usize::MAX } else { self.dice.index(100) };
            self.replicate(place, bytes);
        }
    }

    /// The former leader keeps an entry that nobody else has, until the next tick overwrites it.
    fn replace_leader(&mut self) {
        let (former, index) = (self.dice.index(self.members.len()), self.next_index());
        self.replicate(former, usize::MAX);
        self.members[former].log.entry(self.term, index, &abandoned());
        self.members[former].write(usize::MAX);
        self.term += 1;
        self.append(Entry::default(), 0);
        (0..self.members.len())
            .filter(|it| *it != former)
            .for_each(|it| self.replicate(it, usize::MAX));
    }

    fn replicate(&mut self, place: usize, bytes: usize) {
        let member = &mut self.members[place];
        if !member.runs {
            return;
        }
        // As in etcd, the commit index reaches the log only with new entries.
        if member.received < self.entries.len() {
            for (entry, _) in &self.entries[member.received..] {
                if self.dice.percent(3) {
                    member.log.cut(entry.index);
                }
                member.log.entry(entry.term, entry.index, entry);
            }
            let commit = self.ending.applied + self.committed as u64;
            member
                .log
                .record(STATE, &HardState { term: self.term, vote: self.ending.leader, commit });
            member.received = self.entries.len();
        }
        member.write(bytes);
        let mut stored: Vec<_> = self.members.iter().map(|member| member.stored).collect();
        stored.sort_unstable();
        self.committed = stored[(stored.len() - 1) / 2];
    }

    fn append_request(&mut self) {
        if let Some(entry) = self.tail.entries.get(self.requests_in(self.entries.len())) {
            self.append(entry.clone(), 1);
        }
    }

    fn append(&mut self, entry: Entry, requests: usize) {
        let entry = Entry { term: self.term, index: self.next_index(), ..entry };
        self.entries.push((entry, self.requests_in(self.entries.len()) + requests));
    }

    /// Returns the number of entries, including the new one.
    fn append_signal(&mut self, key: Bytes) -> usize {
        self.is_switching |= Signal::from_key(&key) == Some(Signal::Switch);
        let delete_range = Some(DeleteRangeRequest { key, ..Default::default() });
        self.append(entry(&InternalRaftRequest { delete_range, ..Default::default() }), 0);
        self.entries.len()
    }

    fn next_index(&self) -> u64 {
        self.ending.applied + 1 + self.entries.len() as u64
    }

    fn requests_in(&self, entries: usize) -> usize {
        self.entries[..entries].last().map_or(0, |(_, requests)| *requests)
    }

    fn revision_after(&self, entries: usize) -> i64 {
        revision_of(&self.tail.keys[self.requests_in(entries)])
    }

    fn applied_by(&self, place: usize) -> usize {
        self.committed.min(self.members[place].stored)
    }
}

fn revision_of(keys: &RangeResponse) -> i64 {
    keys.header.unwrap_or_default().revision
}

/// One member, as its takeover sees it.
pub(super) struct RunningEtcd {
    pub(super) cluster: Shared<Cluster>,
    pub(super) place: usize,
    pub(super) snapshot: Bytes,
    /// etcd's file after a later commit.
    pub(super) database: Vec<u8>,
    /// Whether the member has other keys than its snapshot and its log.
    pub(super) is_corrupt: bool,
    /// detcd's disk, which may lose power just after the kill.
    pub(super) disk: SimDisk,
}

impl RunningEtcd {
    pub(super) fn loses_power_after_kill(&self) -> bool {
        self.cluster.lock().members[self.place].loses_power
    }
}

impl Etcd for RunningEtcd {
    fn snapshot(&self) -> BoxStream<'_, Result<Bytes, String>> {
        let member = &self.cluster.lock().members[self.place];
        if member.has_applied_signal {
            write_all(&member.disk, &[("db".to_owned(), self.database.clone())].into());
        }
        Box::pin(stream::iter(
            self.snapshot.chunks(32 << 10).map(|it| Ok(self.snapshot.slice_ref(it))),
        ))
    }

    fn has_unreliable_snapshots(&self) -> bool {
        // A replay must not hide a corruption.
        self.is_corrupt || self.cluster.lock().tail.missing.is_some()
    }

    fn range(&self, request: RangeRequest) -> BoxFuture<'_, Result<RangeResponse, String>> {
        let mut cluster = self.cluster.lock();
        let id = cluster.ending.voters[self.place];
        cluster.verified.extend((!self.is_corrupt).then_some(id));
        let all = cluster.tail.keys.iter().rfind(|it| revision_of(it) == request.revision);
        let answer = all.cloned().map(|mut answer| {
            // The sample includes the key of the last revision. Without such a key, the count is wrong instead.
            let has_wrong_value =
                self.is_corrupt && answer.kvs.iter().any(|kv| kv.mod_revision == request.revision);
            answer.kvs.retain(|kv| !request.count_only && kv.key == request.key);
            if has_wrong_value && let Some(kv) = answer.kvs.first_mut() {
                kv.value = "wrong".into();
            }
            match request.count_only {
                true => answer.count += i64::from(self.is_corrupt && !has_wrong_value),
                false => answer.count = answer.kvs.len() as i64,
            }
            answer
        });
        Box::pin(ready(answer.ok_or_else(|| format!("no revision {}", request.revision))))
    }

    fn delete(&self, key: Bytes) -> BoxFuture<'_, Result<i64, String>> {
        Box::pin(async move {
            let entries = self.cluster.lock().append_signal(key);
            while self.cluster.lock().applied_by(self.place) < entries {
                SimRuntime::sleep(TICK).await;
            }
            self.cluster.lock().members[self.place].has_applied_signal = true;
            Ok(self.cluster.lock().revision_after(entries))
        })
    }

    fn is_running(&self) -> bool {
        self.cluster.lock().members[self.place].runs
    }

    fn kill(&self) -> BoxFuture<'_, Result<(), String>> {
        let mut cluster = self.cluster.lock();
        cluster.was_killed_early |= cluster.verified.len() < cluster.members.len();
        cluster.members[self.place].runs = false;
        if cluster.dice.percent(25) {
            cluster.members[self.place].loses_power = true;
            self.disk.power_loss_at(cluster.dice.between(1..=CALLS_AFTER_KILL));
        }
        Box::pin(ready(Ok(())))
    }

    fn has_moved<'a>(&'a self, other: &'a FileMember) -> BoxFuture<'a, bool> {
        let cluster = self.cluster.lock();
        let mut members = cluster.ending.voters.iter().zip(&cluster.members);
        Box::pin(ready(members.any(|(id, member)| *id == other.id && member.has_moved)))
    }

    fn report(&self, _: Progress) {}
}
