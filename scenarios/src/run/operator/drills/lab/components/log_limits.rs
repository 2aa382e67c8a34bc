//! Checks how a log uses its disk, its queue and its cache, and what it reports about them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use detcd_node::runtime::Disk;
use detcd_node::wal::{Entry, Error, Options, Recovered};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, try_join_all};
use openraft_rt::WatchReceiver;
use sim::disk::{Call, Stall};

use super::lives::{in_time, local, verify, working};
use super::log::{IDENTITY, Log, submit};
use super::log_model::{Request, after, position};
use super::specimen::is_waiting;
use super::tap::Tap;
use super::transfers::spare_disk;
use crate::dice::Dice;
use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::mistakes::{Checked, files_of, write_all};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "limits of logs",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(in_time(run(lab))),
};

const ENTRY_BYTES: usize = 1_000;

struct Specimen {
    log: Log,
    tap: Tap,
    recovered: Recovered,
}

async fn run(mut lab: Lab) -> Checked {
    lab.members.cluster.kill(1);
    batches().await?;
    queue().await?;
    segments().await?;
    preallocation().await?;
    cache(&mut lab.dice).await?;
    commit_indexes().await?;
    old_requests().await?;
    torn_tail(&mut lab.dice).await
}

/// A limit that this many entries fit into, with their bookkeeping.
fn room_for(entries: usize) -> usize {
    entries * ENTRY_BYTES + ENTRY_BYTES * 9 / 10
}

impl Specimen {
    async fn new(options: Options) -> Checked<Self> {
        Self::open(Tap::new(&spare_disk()), options).await
    }

    async fn open(tap: Tap, options: Options) -> Checked<Self> {
        let (log, recovered) =
            working("opening", Log::open(tap.shared(), IDENTITY, options).await)?;
        tap.rewind(None);
        Ok(Self { log, tap, recovered })
    }

    async fn reopen(self) -> Checked<Self> {
        self.log.stop().await;
        Self::open(self.tap, self.log.options()).await
    }

    /// Queues the entries at once.
    fn append(&self, count: u64, bytes: usize) -> BoxFuture<'static, Checked> {
        let next = after(self.log.last());
        let entry = |index| Entry { position: position(1, index), payload: vec![1; bytes].into() };
        let request = Request::Append((next..next + count).map(entry).collect());
        submit(&self.log, request).map(|it| working("an append", it)).boxed()
    }

    fn stall(&self, sync: Duration) {
        self.tap.disk.set_faults(|it| it.sync_stalls = Stall::new(sync, "wal"));
    }

    fn lengths(&self) -> Vec<usize> {
        files_of(&self.tap.disk).values().map(Vec::len).collect()
    }
}

/// Waiting appends share a sync up to the size of a batch, and a large append is split.
async fn batches() -> Checked {
    let it = Specimen::new(Options { batch_bytes_max: room_for(4), ..Options::default() }).await?;
    for (appends, entries) in [(20, 1), (1, 20)] {
        it.tap.rewind(None);
        try_join_all((0..appends).map(|_| it.append(entries, ENTRY_BYTES))).await?;
        let syncs = it.tap.made(Call::Sync).len();
        verify(syncs == 5, || format!("{appends} appends of five batches take {syncs} syncs"))?;
    }
    it.tap.rewind(None);
    it.append(0, 0).await?;
    verify(it.tap.count() == 0, || "an append without entries uses the disk".to_owned())
}

/// A full queue makes callers wait until it has drained or the log stops. A stop writes the queue.
async fn queue() -> Checked {
    let it = Specimen::new(Options { queue_bytes_max: room_for(4), ..Options::default() }).await?;
    let durable = it.log.watch_durable();
    it.stall(Duration::from_secs(3));
    for stops in [false, true] {
        let (before, first) = (it.log.durable(), it.append(4, ENTRY_BYTES));
        verify(it.log.room().now_or_never().is_some(), || "a short queue is full".to_owned())?;
        let (second, mut room) = (it.append(1, ENTRY_BYTES), it.log.room().boxed());
        verify(is_waiting(&mut room).await, || "a full queue has room".to_owned())?;
        let ends = || [it.log.durable(), *durable.borrow_watched()];
        verify(ends() == [before; 2], || "entries are durable before their sync".to_owned())?;
        if stops {
            it.log.stop().now_or_never();
            verify(room.now_or_never().is_some(), || "a stop leaves a caller waiting".to_owned())?;
        } else {
            room.await;
        }
        first.await.and(second.await)?;
        let last = it.log.last().map(|it| it.index);
        verify(ends() == [last; 2], || {
            format!("a log up to {last:?} is durable up to {:?}", ends())
        })?;
    }
    let late = (it.append(1, 0).await.is_ok(), it.log.read(0..1, 0).await);
    verify(matches!(late, (false, Err(Error::Stopped))), || {
        format!("a stopped log answers {late:?}")
    })
}

/// Segments fill up to their size, also after a restart. A purge frees exactly those that have no entry left.
async fn segments() -> Checked {
    // The header of a segment takes half an entry.
    let segment_bytes_max = room_for(4) as u64;
    let mut it = Specimen::new(Options { segment_bytes_max, ..Options::default() }).await?;
    let expect = |it: &Specimen, case: &str, due: usize| {
        let (lengths, disk) = (it.lengths(), &it.tap.disk);
        let is_within = lengths.iter().all(|it| *it as u64 <= segment_bytes_max);
        let is_freed = disk.used_bytes() == lengths.iter().sum::<usize>() as u64;
        verify(
            lengths.len() == due && is_within && is_freed && disk.names() == disk.durable_names(),
            || {
                format!(
                    "after {case}, a log has segments of {lengths:?} bytes, and not {due} durable ones"
                )
            },
        )
    };
    for index in 0..18 {
        it.append(1, ENTRY_BYTES).await?;
        if index % 5 == 0 {
            it = it.reopen().await?;
        }
    }
    expect(&it, "18 appends", 5)?;
    let old = files_of(&it.tap.disk);
    for (upto, due) in [(2, 5), (3, 4), (12, 2)] {
        working("a purge", it.log.purge(position(1, upto)).await)?;
        wait(100).await;
        expect(&it, &format!("a purge up to {upto}"), due)?;
    }
    it.log.stop().await;
    let removed = old.into_iter().take(3).collect();
    working("writing a file", write_all(&it.tap, &removed))?;
    expect(&it.reopen().await?, "an interrupted purge", 2)?;

    let it = Specimen::new(Options { segment_bytes_max, ..Options::default() }).await?;
    it.append(1, 10 * ENTRY_BYTES).await?;
    verify(it.lengths().len() == 1, || "a large entry leaves an empty segment".to_owned())
}

/// Most small appends do not grow the file, and large ones write no zeros.
async fn preallocation() -> Checked {
    let it = Specimen::new(Options { segment_bytes_max: 2 << 20, ..Options::default() }).await?;
    let written = || it.tap.made(Call::Write).iter().map(|it| it.bytes).sum::<usize>();
    let mut sizes = BTreeSet::new();
    for _ in 0..60 {
        it.append(1, ENTRY_BYTES).await?;
        sizes.insert(it.tap.disk.used_bytes());
    }
    verify(sizes.len() <= 4 && written() <= 3 * 60 * ENTRY_BYTES, || {
        format!("60 small appends write {} bytes, and leave the sizes {sizes:?}", written())
    })?;
    for round in 0..12 {
        if round == 4 {
            it.tap.rewind(None);
        }
        it.append(1, 50_000).await?;
    }
    verify(written() < 8 * 51_000, || format!("8 appends of 50 kB write {} bytes", written()))
}

/// The newest entries are in memory, also after a restart or a truncation. A read from the disk notices damage.
async fn cache(dice: &mut Dice) -> Checked {
    let mut it =
        Specimen::new(Options { cache_bytes_max: room_for(4), ..Options::default() }).await?;
    let expect = async |it: &Specimen, range: Range<u64>, due: usize| {
        it.tap.rewind(None);
        working("a read", it.log.read(range.clone(), usize::MAX).await)?;
        let reads = it.tap.count();
        verify(reads == due, || format!("reading {range:?} takes {reads} calls instead of {due}"))
    };
    it.append(20, ENTRY_BYTES).await?;
    for round in 0..3 {
        expect(&it, 16..20, 0).await?;
        expect(&it, 15..20, 1).await?;
        expect(&it, 0..15, 1).await?;
        if round == 0 {
            it = it.reopen().await?;
        } else {
            working("a truncation", it.log.truncate_after(Some(position(1, 15))).await)?;
            it.append(4, ENTRY_BYTES).await?;
        }
    }
    let (name, offset) = (&it.tap.disk.names()[0], dice.between(1_000..=15_000));
    working("a flip", it.tap.disk.flip_bit(name, 8 * offset))?;
    let read = it.log.read(0..20, usize::MAX).await.map(drop);
    verify(matches!(read, Err(Error::Corrupt { .. })), || format!("a damaged entry gives {read:?}"))
}

/// A commit index causes no write and fills no queue. The next write, a stop or the end of the last handle stores it.
async fn commit_indexes() -> Checked {
    let mut it = Specimen::new(Options { queue_bytes_max: 1, ..Options::default() }).await?;
    it.append(10, 0).await?;
    for (index, case) in [(2, "a write"), (5, "a stop"), (8, "the last handle")] {
        it.tap.rewind(None);
        for index in [Some(index - 1), Some(index), Some(index - 2), None] {
            it.log.save_committed(index.map(|it| position(1, it)));
        }
        let is_idle = !is_waiting(it.log.room()).await && {
            wait(100).await;
            it.tap.count() == 0
        };
        verify(is_idle, || "a commit index uses the disk or the queue".to_owned())?;
        let (Specimen { log, tap, .. }, options) =
            (it, Options { queue_bytes_max: 1, ..Options::default() });
        match case {
            "a write" => working("a vote", log.save_vote("vote".into()).await)?,
            "a stop" => log.stop().await,
            _ => {
                drop(log);
                wait(100).await;
            }
        }
        tap.disk.power_loss();
        it = Specimen::open(Tap::new(&tap.disk), options).await?;
        let found = it.recovered.committed;
        verify(found == Some(position(1, index)), || {
            format!("{case} stores the commit index {found:?}")
        })?;
    }
    // These indexes belong to a snapshot whose installation never ends.
    for other in [position(1, 10), position(2, 9)] {
        it.log.save_committed(Some(other));
        it = it.reopen().await?;
        let found = it.recovered.committed;
        verify(found < Some(position(1, 9)), || {
            format!("a log without {other:?} recovers {found:?}")
        })?;
    }
    Ok(())
}

/// A request that changes nothing still waits for the earlier ones. The log knows its owner.
async fn old_requests() -> Checked {
    let tap = Tap::new(&spare_disk());
    let owner = async || working("identifying", Log::identify(tap.shared()).await);
    verify(owner().await?.is_none(), || "an empty disk has an owner".to_owned())?;
    let it = Specimen::open(tap.clone(), Options::default()).await?;
    verify(owner().await? == Some(IDENTITY), || "a log has another owner".to_owned())?;
    it.append(10, 0).await?;
    working("a purge", it.log.purge(position(1, 5)).await)?;
    let old = [position(1, 4), position(1, 5)].map(|it| [Request::Purge(it), Request::Install(it)]);
    for request in old.into_iter().flatten().chain([Request::Truncate(Some(position(1, 99)))]) {
        let appending = it.append(1, 0);
        let last = it.log.last();
        working("an old request", submit(&it.log, request.clone()).await)?;
        let is_durable = it.log.durable() == last.map(|it| it.index);
        verify(
            is_durable && (it.log.purged(), it.log.last()) == (Some(position(1, 5)), last),
            || format!("{request:?} changes the log, or overtakes an append"),
        )?;
        appending.await?;
    }
    Ok(())
}

/// A blank sector in the last batch is a torn tail, even before an intact frame of that batch. Recovery reports it once.
async fn torn_tail(dice: &mut Dice) -> Checked {
    let it = Specimen::new(Options::default()).await?;
    it.append(1, ENTRY_BYTES).await?;
    let end = it.log.reached().now();
    it.append(3, ENTRY_BYTES).await?;
    let bytes = it.log.reached().now().bytes - end.bytes;
    let sector = (end.bytes + dice.below(400)).next_multiple_of(512);
    let file = working("an opening", it.tap.disk.mount().open(&end.file, false))?;
    working("a write", file.write_at(sector, &[0; 512]).and_then(|()| file.sync()))?;
    let it = it.reopen().await?;
    let Recovered { last, torn_tail_bytes, .. } = it.recovered;
    let again = it.reopen().await?.recovered.torn_tail_bytes;
    verify(
        last == Some(position(1, 0)) && bytes.abs_diff(torn_tail_bytes) < 8 && again == 0,
        || {
            format!(
                "a torn batch of {bytes} bytes leaves {last:?}, and counts as {torn_tail_bytes} and {again} bytes"
            )
        },
    )
}
