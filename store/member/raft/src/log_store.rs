//! Implements openraft's log storage with the write-ahead log.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds, RangeInclusive};
use std::sync::{Arc, Mutex};

use detcd_runtime::Runtime;
use detcd_wal as wal;
use futures_util::{FutureExt, Stream, stream};
use openraft::entry::RaftEntry;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::vote::leader_id_std::{CommittedLeaderId, LeaderId};
use openraft::{EntryPayload, OptionalSend, RaftLogReader, RaftTypeConfig};
use tokio::sync::{Semaphore, oneshot};

use super::effective_membership::EffectiveMembership;
use super::generations::LoggedGenerations;
use super::snapshot_transfers::SnapshotTransfers;
use super::stored_vote::StoredVote;
use super::{Entry, LogId, MemberNode, Membership, RaftVote, StoredMembership, TypeConfig, codec};
use crate::observer::{Observation, Observer, Vote};

/// A placeholder candidate id that no member has. Voting for it keeps this member from voting for a real candidate in
/// the same term.
pub(super) const NOBODY: u64 = 0;
/// The size of the log's cache, divided by this number, is the maximum number of decoded entries in memory. These
/// entries serve most reads, because applying and replicating usually need the newest entries.
const BYTES_PER_RECENT_ENTRY: usize = 4096;
/// The size of the log's cache, divided by this number, is the maximum size of one read.
const READS_PER_CACHE: usize = 16;

/// openraft's log storage. Clones share the log.
#[derive(Clone)]
pub struct LogStore<R: Runtime> {
    log: wal::Log<R>,
    observer: Arc<dyn Observer>,
    generations: LoggedGenerations,
    /// Has a permit unless entries were read for the state machine and are not applied yet.
    read_ahead: Arc<Semaphore>,
    shared: Arc<Mutex<Shared<R>>>,
}

struct Shared<R: Runtime> {
    vote: Option<StoredVote>,
    committed: Option<LogId>,
    transfers: SnapshotTransfers,
    /// The newest entries, without gaps, up to the end of the log.
    recent: VecDeque<Entry<R>>,
    recent_bytes: usize,
    recent_bytes_max: usize,
    effective: EffectiveMembership,
}

fn fatal(error: impl std::error::Error + Send + Sync + 'static) -> io::Error {
    io::Error::other(error)
}

impl<R: Runtime> LogStore<R> {
    pub fn new(
        log: wal::Log<R>,
        recovered: &wal::Recovered,
        observer: Arc<dyn Observer>,
    ) -> Result<Self, codec::DecodeError> {
        let vote = recovered.vote.as_deref().map(StoredVote::decode).transpose()?;
        let committed = recovered.committed.map(codec::log_id);
        let shared = Shared {
            vote,
            committed,
            transfers: SnapshotTransfers::default(),
            recent: VecDeque::new(),
            recent_bytes: 0,
            recent_bytes_max: log.options().cache_bytes_max,
            effective: EffectiveMembership::default(),
        };
        let generations = LoggedGenerations::default();
        let read_ahead = Arc::new(Semaphore::new(1));
        Ok(Self { log, observer, generations, read_ahead, shared: Arc::new(Mutex::new(shared)) })
    }

    fn shared(&self) -> std::sync::MutexGuard<'_, Shared<R>> {
        self.shared.lock().expect("no panic happens while the lock is held")
    }

    fn vote(&self) -> Option<RaftVote> {
        self.shared().vote.map(|stored| stored.vote)
    }

    pub(super) fn has_known_leader(&self) -> bool {
        self.shared().vote.is_some_and(|stored| stored.has_known_leader)
    }

    pub(super) async fn progress(&self) {
        self.log.progress().await;
    }

    /// The current vote in the observer's format. At startup, this is the recovered vote.
    pub fn found_vote(&self) -> Option<Vote> {
        let vote = codec::vote_to_peer(&self.vote()?);
        Some(Vote { term: vote.term, candidate: vote.node_id, committed: vote.committed })
    }

    pub(crate) fn term(&self) -> u64 {
        self.vote().map_or(0, |vote| vote.leader_id.term)
    }

    pub(super) fn transfers(&self) -> SnapshotTransfers {
        self.shared().transfers.clone()
    }

    /// Finds the generations in the entries after `applied`.
    pub(super) async fn generations_after(&self, applied: u64) -> io::Result<LoggedGenerations> {
        self.visit(applied + 1..u64::MAX, |entry| self.generations.append::<R>(entry)).await?;
        Ok(self.generations.clone())
    }

    /// A checksum of the terms and commands in `range`; `None` unless the log has all these entries.
    pub async fn checksum(&self, range: RangeInclusive<u64>) -> Option<u32> {
        let (mut crc, end) = (0, range.end().checked_add(1)?);
        let visiting = self.visit(*range.start()..end, |entry| {
            crc = crc32c::crc32c_append(crc, &entry.log_id.leader_id.term.to_be_bytes());
            if let EntryPayload::Normal(proposal) = &entry.payload {
                crc = crc32c::crc32c_append(crc, proposal.bytes());
            }
        });
        (visiting.await.ok()? == end).then_some(crc)
    }

    /// Passes the entries of `range` to `take` until one is missing. Returns the index after the last one.
    async fn visit(&self, range: Range<u64>, mut take: impl FnMut(&Entry<R>)) -> io::Result<u64> {
        let (mut next, end) = (range.start, self.log.last().map_or(0, |last| last.index + 1));
        while next < end.min(range.end) {
            let part = self.read(next, end.min(range.end)).await?;
            let Some(last) = part.last() else { break };
            next = last.index() + 1;
            part.iter().for_each(&mut take);
        }
        Ok(next)
    }

    /// Sets the last committed membership and the effective membership at startup.
    pub fn begin_with(&self, committed: StoredMembership, effective: StoredMembership) {
        let observation = self.shared().effective.begin(committed, effective);
        self.observer.observe(observation);
    }

    /// Notes that the state machine has applied all entries that were read for it.
    pub(super) fn applied_all(&self) {
        if self.read_ahead.available_permits() == 0 {
            self.read_ahead.add_permits(1);
        }
    }

    /// Notes that a snapshot has replaced the entries up to `index`. [`Self::installed`] must follow.
    pub(super) fn replaced_up_to(&self, index: u64) {
        self.shared().effective.forget_up_to(index);
    }

    /// Sets the membership of an installed snapshot.
    pub fn installed(&self, membership: StoredMembership) {
        let observation = self.shared().effective.install(membership);
        self.observer.observe(observation);
    }

    /// Initializes the empty log of a founder (a member of the initial cluster) whose peers are already in term
    /// `reached`. Writes the initial membership entry, which is the same on all founders. Also stores a vote for
    /// `NOBODY` in term `reached`: this member may have voted in that term and then lost its disk, and must not vote
    /// twice.
    ///
    /// Must be called before Raft uses the log.
    pub async fn begin_late(
        &mut self,
        founders: BTreeMap<u64, MemberNode>,
        reached: u64,
    ) -> io::Result<()> {
        let voters = vec![founders.keys().copied().collect()];
        let membership = Membership::new(voters, founders).map_err(fatal)?;
        let leader_id = LeaderId { term: reached, voted_for: NOBODY };
        let first = LogId { leader_id: CommittedLeaderId::new(0), index: 0 };
        let entries = vec![Entry::<R>::new(first, EntryPayload::Membership(membership))];
        self.begin(&RaftVote { leader_id, committed: false }, &entries).await
    }

    /// Keeps a member with an empty log from voting in term `reached`, as [`begin_late`](Self::begin_late) does.
    pub async fn abstain(&mut self, reached: u64) -> io::Result<()> {
        let leader_id = LeaderId { term: reached, voted_for: NOBODY };
        self.save_vote(&RaftVote { leader_id, committed: false }).await
    }

    /// Starts a new term and appends a membership, without the consent of a quorum.
    ///
    /// Must be called before Raft uses the log.
    pub async fn force(&mut self, member_id: u64, membership: Membership) -> io::Result<()> {
        self.force_all(member_id, vec![EntryPayload::Membership(membership)]).await
    }

    /// Like [`force`](Self::force), for several entries.
    pub async fn force_all(
        &mut self,
        member_id: u64,
        payloads: Vec<<TypeConfig<R> as RaftTypeConfig>::Payload>,
    ) -> io::Result<()> {
        let last = self.log.last().map_or(0, |last| last.index);
        let term = 1 + self.term();
        let vote =
            RaftVote { leader_id: LeaderId { term, voted_for: member_id }, committed: false };
        let entry = |(index, payload)| {
            Entry::<R>::new(LogId { leader_id: CommittedLeaderId::new(term), index }, payload)
        };
        let entries: Vec<_> = (last + 1..).zip(payloads).map(entry).collect();
        self.begin(&vote, &entries).await
    }

    /// Declares the whole log committed. This member must be the only voter, and Raft must not use the log yet.
    pub async fn commit_all(&mut self) -> io::Result<()> {
        self.save_committed(self.log.last().map(codec::log_id)).await
    }

    async fn begin(&mut self, vote: &RaftVote, entries: &[Entry<R>]) -> io::Result<()> {
        // The vote is saved before the entries. In the opposite order, a crash in between would leave an initialized
        // log without the vote, and the restarted member could vote a second time in the vote's term.
        self.save_vote(vote).await?;
        let (flushed, is_flushed) = oneshot::channel();
        self.log.append(entries.iter().map(codec::entry_to_wal::<R>).collect(), move |result| {
            // The receiver is gone if the member is stopping.
            let _ = flushed.send(result);
        });
        is_flushed.await.map_err(fatal)?
    }

    /// Raft 5.2: the term never decreases, and a member votes for one candidate per term.
    fn assert_may_vote(&self, vote: &RaftVote) {
        let Some(RaftVote { leader_id: old, .. }) = self.vote() else { return };
        let new = vote.leader_id;
        assert!(new.term >= old.term, "the vote {new} follows {old}");
        assert!(
            vote.committed || new.term > old.term || new.voted_for == old.voted_for,
            "the vote {new} is the second after {old}"
        );
    }

    fn tell_appended(&self, frames: &[wal::Entry]) {
        if let (Some(from), Some(last)) = (frames.first(), frames.last()) {
            let (from, last) = (from.position, last.position);
            self.observer.observe(Observation::Appended {
                from: from.index,
                from_term: from.term,
                last: last.index,
                last_term: last.term,
            });
        }
    }

    /// Returns the first entries of `start..end`: as many as fit into one read, but at least one. Returns
    /// nothing if the entry at `start` was purged.
    ///
    /// A request for purged entries is not an error. While openraft replicates a range to a lagging follower, it
    /// protects only the end of the range from purging. If the start is purged, the follower needs a snapshot.
    async fn read(&self, start: u64, end: u64) -> io::Result<Vec<Entry<R>>> {
        let bytes_max = self.log.options().cache_bytes_max / READS_PER_CACHE;
        if let Some(entries) = self.shared().read_recent(start, end, bytes_max) {
            return Ok(entries);
        }
        let mut entries = Vec::new();
        let read = match self.log.read(start..end, bytes_max).await {
            Err(wal::Error::Refused(wal::Refusal::Purged { .. })) => return Ok(entries),
            read => read.map_err(fatal)?,
        };
        let bytes: usize = read.iter().map(|entry| entry.payload.len()).sum();
        assert!(
            read.len() <= 1 || bytes <= bytes_max,
            "a read returns {bytes} of {bytes_max} bytes"
        );
        for stored in read {
            entries.push(codec::entry_from_wal::<R>(stored).map_err(fatal)?);
        }
        Ok(entries)
    }
}

/// Whether no index of `range` lies before the first entry or after the last.
fn is_whole(
    range: &impl RangeBounds<u64>,
    ends: Option<(&impl RaftEntry, &impl RaftEntry)>,
) -> bool {
    ends.is_some_and(|(first, last)| {
        let outside = [first.index().checked_sub(1), last.index().checked_add(1)];
        !outside.iter().flatten().any(|index| range.contains(index))
    })
}

/// The size of an entry's command in bytes. Other entries are small and count as 0.
fn command_bytes<R: Runtime>(entry: &Entry<R>) -> usize {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.bytes().len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

fn cached_bytes<R: Runtime>(entry: &Entry<R>) -> usize {
    match &entry.payload {
        EntryPayload::Normal(proposal) => proposal.memory_bytes(),
        EntryPayload::Blank | EntryPayload::Membership(_) => 0,
    }
}

impl<R: Runtime> Shared<R> {
    fn read_recent(&self, start: u64, end: u64, bytes_max: usize) -> Option<Vec<Entry<R>>> {
        let first = self.recent.front()?.index();
        let skip = usize::try_from(start.checked_sub(first)?).ok()?;
        let count = usize::try_from(end.saturating_sub(start)).ok()?;
        let mut left = bytes_max;
        let mut entries = Vec::new();
        for entry in self.recent.iter().skip(skip).take(count) {
            let bytes = command_bytes::<R>(entry);
            if bytes > left && !entries.is_empty() {
                break;
            }
            left = left.saturating_sub(bytes);
            entries.push(entry.clone());
        }
        let bytes: usize = entries.iter().skip(1).map(command_bytes::<R>).sum();
        assert!(bytes <= bytes_max, "a read returns {bytes} of {bytes_max} bytes");
        Some(entries)
    }

    fn push_recent(&mut self, entry: Entry<R>) {
        if self.recent.back().is_some_and(|last| last.index() + 1 != entry.index()) {
            self.clear_recent();
        }
        self.recent_bytes += cached_bytes::<R>(&entry);
        self.recent.push_back(entry);
        let entries_max = self.recent_bytes_max / BYTES_PER_RECENT_ENTRY;
        while self.recent.len() > entries_max || self.recent_bytes > self.recent_bytes_max {
            self.drop_oldest();
        }
    }

    fn drop_oldest(&mut self) {
        let dropped = self.recent.pop_front();
        self.recent_bytes -= dropped.as_ref().map_or(0, cached_bytes::<R>);
        assert!(!self.recent.is_empty() || self.recent_bytes == 0, "an empty cache has no bytes");
    }

    fn clear_recent(&mut self) {
        self.recent.clear();
        self.recent_bytes = 0;
    }

    fn truncate_recent(&mut self, keep_through: Option<u64>) {
        while self.recent.back().is_some_and(|last| keep_through.is_none_or(|k| last.index() > k)) {
            let dropped = self.recent.pop_back();
            self.recent_bytes -= dropped.as_ref().map_or(0, cached_bytes::<R>);
        }
        let bytes: usize = self.recent.iter().map(cached_bytes::<R>).sum();
        assert_eq!(self.recent_bytes, bytes, "the cache counts only its own entries");
    }
}

impl<R: Runtime> RaftLogReader<TypeConfig<R>> for LogStore<R> {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> io::Result<Vec<Entry<R>>> {
        let first = self.log.purged().map_or(0, |purged| purged.index + 1);
        let mut start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => first,
        }
        .max(first);
        let next = self.log.last().map_or(0, |last| last.index + 1);
        let end = match range.end_bound() {
            Bound::Included(last) => last + 1,
            Bound::Excluded(end) => *end,
            Bound::Unbounded => next,
        }
        .min(next);
        let mut entries = Vec::new();
        while start < end {
            let part = self.read(start, end).await?;
            let Some(last) = part.last() else { break };
            assert_eq!(last.index() + 1, start + part.len() as u64, "a read has no gaps");
            assert!(last.index() < end, "a read up to {end} returns {}", last.index());
            start = last.index() + 1;
            entries.extend(part);
        }
        Ok(entries)
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry<R>>> {
        self.read(start, end).await
    }

    /// openraft would read up to 1,024 entries of any size while the state machine waits for its disk. It uses this
    /// method only for entries to apply, so an empty or incomplete result is an error here.
    async fn entries_stream<B>(
        &mut self,
        range: B,
    ) -> impl Stream<Item = io::Result<Entry<R>>> + OptionalSend
    where
        B: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        self.read_ahead.acquire().await.expect("the semaphore is never closed").forget();
        let (entries, error) = match self.try_get_log_entries(range.clone()).await {
            Ok(entries) if is_whole(&range, entries.first().zip(entries.last())) => (entries, None),
            // A failed log refuses appends, but openraft may commit them before it learns of that. It would then take
            // the missing entries for applied.
            Ok(_) => {
                (Vec::new(), Some(io::Error::other(format!("the log lacks entries of {range:?}"))))
            }
            Err(error) => (Vec::new(), Some(error)),
        };
        stream::iter(entries.into_iter().map(Ok).chain(error.map(Err)))
    }

    async fn read_vote(&mut self) -> io::Result<Option<RaftVote>> {
        Ok(self.vote())
    }
}

impl<R: Runtime> RaftLogStorage<TypeConfig<R>> for LogStore<R> {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig<R>>> {
        let purged = self.log.purged().map(codec::log_id);
        let last = self.log.last().map(codec::log_id).or(purged);
        Ok(LogState { last_purged_log_id: purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &RaftVote) -> io::Result<()> {
        // The term and the vote are written in one WAL frame, so a crash cannot persist one without the other (Raft
        // 5.2).
        let message = codec::vote_to_peer(vote);
        let stored = StoredVote::after(self.shared().vote, *vote);
        let bytes = stored.encode();
        let (term, node) = (message.term, message.node_id);
        self.assert_may_vote(vote);
        let known = self.vote().map(|vote| vote.leader_id.term);
        if message.committed && known == Some(term) {
            // Do not wait for the fsync. A "committed" vote in openraft only records who won the election. The term and
            // this member's own vote are already durable, so it cannot vote twice after a crash. Waiting for a slow
            // disk would delay the new leader's first heartbeats until the followers start another election. A power
            // loss before the next fsync loses only the knowledge of this leader.
            let observer = self.observer.clone();
            let done = move |result: io::Result<()>| {
                if result.is_ok() {
                    observer.observe(Observation::Acknowledged { term, leader: node });
                }
            };
            self.log.queue_vote(bytes, done).map_err(fatal)?;
            self.shared().vote = Some(stored);
            return Ok(());
        }
        self.log.save_vote(bytes).await.map_err(fatal)?;
        self.shared().vote = Some(stored);
        if message.committed {
            self.observer.observe(Observation::Acknowledged { term, leader: node });
        } else if node != NOBODY {
            self.observer.observe(Observation::Voted { term, candidate: node });
        }
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        self.shared().committed = committed;
        if let Some(committed) = committed {
            let (index, term) = (committed.index, committed.leader_id.term);
            self.observer.observe(Observation::Committed { index, term });
        }
        self.log.save_committed(committed.map(codec::position));
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.shared().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig<R>>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry<R>> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        // Backpressure: a slow disk fills the WAL queue, which stalls openraft here and thus the clients.
        self.log.room().await;
        let mut frames = Vec::new();
        {
            let mut shared = self.shared();
            for entry in entries {
                frames.push(codec::entry_to_wal::<R>(&entry));
                if let Some(observation) = shared.effective.append::<R>(&entry) {
                    self.observer.observe(observation);
                }
                self.generations.append::<R>(&entry);
                shared.push_recent(entry);
            }
        }
        self.tell_appended(&frames);
        let last = frames.last().map(|frame| frame.position);
        let (observer, reached) = (self.observer.clone(), self.log.reached());
        self.log.append(frames, move |result| {
            if let (Ok(()), Some(last)) = (&result, last) {
                let (index, term, reach) = (last.index, last.term, reached.now());
                observer.observe(Observation::Durable { index, term, reach });
            }
            callback.io_completed(result);
        });
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let observation = {
            let mut shared = self.shared();
            shared.truncate_recent(last.map(|id| id.index));
            shared.effective.truncate(last)
        };
        if let Some(observation) = observation {
            self.observer.observe(observation);
        }
        self.generations.retain(|index| last.is_some_and(|last| index <= last.index));
        let end = last.map(codec::position);
        self.observer.observe(Observation::Truncated {
            index: end.map_or(0, |end| end.index),
            term: end.map_or(0, |end| end.term),
        });
        self.log.truncate_after(end).await.map_err(fatal)
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        {
            let mut shared = self.shared();
            while shared.recent.front().is_some_and(|first| first.index() <= upto.index) {
                shared.drop_oldest();
            }
        }
        // If `upto` is the end of a snapshot received from the leader, the local log may end before `upto` or conflict
        // with it. In that case, discard the whole log and continue it after `upto`. A short log can end in an
        // uncommitted entry of a later term than `upto` (Raft, figure 8), so the indexes are compared too.
        let upto_position = codec::position(upto);
        if self.log.last().is_none_or(|last| last.index < upto.index || codec::log_id(last) < upto)
        {
            self.shared().clear_recent();
            self.generations.retain(|_| false);
            self.log.install(upto_position).await.map_err(fatal)?;
        } else {
            self.generations.retain(|index| index > upto.index);
            // openraft's loop also sends heartbeats, so it must not wait for a slow disk. The next append reports a
            // failed log.
            let purging = self.log.purge(upto_position).now_or_never();
            if let Some(Err(refusal @ wal::Error::Refused(_))) = purging {
                return Err(fatal(refusal));
            }
        }
        let (index, term) = (upto.index, upto.leader_id.term);
        self.observer.observe(Observation::Purged { index, term });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use detcd_machine::{Command, Put, Requester, Txn, TxnOp};
    use detcd_runtime::tokio::TokioRuntime;

    use super::*;
    use crate::Proposal;

    #[test]
    fn the_decoded_operations_of_recent_entries_fit_into_the_cache() {
        let put = TxnOp::Put(Put { key: "k".into(), ..Put::default() });
        let nested = TxnOp::Txn(Txn { failure: vec![put; 30], ..Txn::default() });
        let txn = Command::Txn(Txn { success: vec![nested; 30], ..Txn::default() });
        let mut shared = Shared::<TokioRuntime> {
            vote: None,
            committed: None,
            transfers: SnapshotTransfers::default(),
            recent: VecDeque::new(),
            recent_bytes: 0,
            recent_bytes_max: 10 * 30 * 30 * size_of::<TxnOp>(),
            effective: EffectiveMembership::default(),
        };
        for index in 1..100 {
            let id = codec::log_id(wal::Position { term: 1, node: 1, index });
            let payload = EntryPayload::Normal(Proposal::new(&Requester::Anonymous, &txn));
            shared.push_recent(Entry::<TokioRuntime>::new(id, payload));
        }
        assert!((1..10).contains(&shared.recent.len()), "{} entries", shared.recent.len());
    }
}
