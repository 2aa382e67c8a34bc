//! The ways in which a whole database is read or copied: replays, backups, snapshots and defragmentations.

use std::sync::Arc;
use std::time::Duration;

use detcd_machine::{Change, Revision, Row};
use detcd_node::config::Sizes;
use detcd_node::runtime::Disk;
use detcd_node::storage::{self, ChunkSize, Error, Identity, Options, Replay, StateBuilder};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use openraft_rt::{AsyncRuntime, Watch};
use sim::disk::{SimDisk, Timing};
use sim::{SimRuntime, Streams, Trace};

use super::database_model::{Content, bytes_of, put};
use super::lives::{Bench, local, verify, working};
use crate::dice::Dice;
use crate::run::operator::drills::lab::{Experiment, Lab, settings};
use crate::run::operator::mistakes::Checked;

pub(super) const SLOW_COPIES: Experiment = Experiment {
    name: "slow copies",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(slow_copy(lab)),
};

pub(super) type Storage = storage::Storage<SimRuntime>;
pub(super) type Pinned = storage::Pinned<SimRuntime, Vec<(Revision, Row)>>;
pub(super) type Reader = storage::SnapshotReader<SimRuntime>;
pub(super) type Writer = storage::SnapshotWriter<SimRuntime>;
pub(super) type Watched = <SimRuntime as AsyncRuntime>::Watch;

pub(super) const IDENTITY: Identity = Identity { cluster_id: 1, member_id: 2 };

/// An open database. The drill plays its log, and reports the durable index through `log_durable`.
pub(super) struct Opened {
    pub(super) storage: Storage,
    pub(super) log_durable: <Watched as Watch>::Sender<Option<u64>>,
    /// The last index of the snapshot from which the database was installed.
    pub(super) received: Option<u64>,
}

pub(super) async fn open(disk: &SimDisk, options: Options, log: u64) -> Result<Opened, Error> {
    let (log_durable, durable) = Watched::channel(Some(log));
    let (storage, found) =
        Storage::open(Arc::new(disk.mount()), IDENTITY, options, durable).await?;
    Ok(Opened { storage, log_durable, received: found.received })
}

pub(super) fn spare_disk() -> SimDisk {
    SimDisk::new("spare", Streams::new(0), Trace::default())
}

/// Opens a database with this content on a disk of its own.
pub(super) async fn build(content: &Content) -> Result<Opened, Error> {
    let disk = spare_disk();
    write(&disk.mount(), content)?;
    open(&disk, Options::default(), 0).await
}

/// Writes a database with this content, unless no entry was ever applied.
pub(super) fn write(disk: &dyn Disk, content: &Content) -> Result<(), Error> {
    let Some(applied) = &content.applied else { return Ok(()) };
    let mut builder = StateBuilder::new(disk, IDENTITY)?;
    builder.meta(content.meta.clone());
    content.rows.iter().try_for_each(|(revision, row)| builder.row(*revision, row.into()))?;
    builder.finish(applied)
}

pub(super) async fn replay(storage: &Storage) -> Result<Content, Error> {
    storage.replay(Content { applied: storage.durable(), ..Content::default() }).await
}

/// Reads one pass of a backup.
pub(super) async fn read_pinned(pinned: &mut Pinned, dice: &mut Dice) -> Checked<Content> {
    let (applied, meta) = (Some(pinned.last_applied().clone()), pinned.meta().iter().cloned());
    let mut content = Content { applied, meta: meta.collect(), ..Content::default() };
    let size = ChunkSize { rows: 1 + dice.index(20), bytes: 1 + dice.index(2_000) };
    while let Some(rows) = working("a backup", pinned.rows(size).await)? {
        let before_last: usize = rows.iter().rev().skip(1).map(|(_, row)| bytes_of(row)).sum();
        verify(rows.len() <= size.rows && before_last < size.bytes, || {
            format!("a chunk of a backup exceeds {size:?}")
        })?;
        working("a backup", Replay::rows(&mut content, rows))?;
    }
    Ok(content)
}

/// Sends a whole snapshot, but does not install it.
pub(super) async fn send(
    mut reader: Reader,
    target: &Storage,
    dice: &mut Dice,
) -> Result<Writer, Error> {
    let (mut writer, bytes_max) = (target.install().await?, 1_000 + dice.index(8_000));
    let mut received = Vec::new();
    while let Some(chunk) = reader.next_chunk(bytes_max).await? {
        received.extend(chunk);
        if received.len() >= bytes_max {
            writer.write(std::mem::take(&mut received).into()).await?;
        }
    }
    writer.write(received.into()).await?;
    writer.complete().await?;
    Ok(writer)
}

pub(super) fn start_defragmentation(storage: Storage) -> BoxFuture<'static, Checked> {
    let copying = local(async move { working("a defragmentation", storage.defragment().await) });
    SimRuntime::spawn(copying).map(|ended| working("a defragmentation", ended)?).boxed()
}

/// Commits go on while a defragmentation copies the rows.
async fn slow_copy(mut lab: Lab) -> Checked {
    const ROWS: u64 = 300;
    let timing = Timing { page: Duration::from_micros(200), ..Timing::default() };
    let Bench { disk, mut dice, .. } = Bench::new(&mut lab, timing);
    let sizes = Sizes {
        chunk_rows: 4 + dice.index(8),
        unsynced_bytes: 32 << 10,
        page_cache_bytes: 0,
        ..Sizes::default()
    };
    let opened = open(&disk, Options { sizes, ..Options::default() }, u64::MAX).await;
    let (Opened { storage, log_durable: _sender, .. }, mut content) =
        (working("opening", opened)?, Content::default());
    let mut commit = async |rows| {
        let mut changes: Vec<_> =
            (0..rows).map(|sub| put(content.next_revision(sub), 3_000, &mut dice)).collect();
        let old = content.rows.keys().step_by(20).filter(|_| rows == 0);
        changes.extend(old.map(|it| Change::Remove { revision: *it }));
        content.apply(&changes);
        let begin = lab.now();
        storage.stage(content.advance(), changes);
        working("a commit", storage.flush().await).map(|_| lab.now() - begin)
    };
    commit(ROWS).await?;
    // A commit without new rows removes some rows of each segment.
    commit(0).await?;
    // The simulator expects each commit to take as long as the one before.
    commit(1).await?;
    let (begin, mut longest) = (lab.now(), Duration::ZERO);
    let mut copying = start_defragmentation(storage.clone());
    loop {
        longest = longest.max(commit(1).await?);
        SimRuntime::sleep(Duration::from_millis(10)).await;
        if let Some(result) = (&mut copying).now_or_never() {
            break result?;
        }
    }
    let time = lab.now() - begin;
    verify(longest < time / 2, || format!("a commit waits {longest:?} of a copy's {time:?}"))?;
    let found = working("a replay", replay(&storage).await)?;
    storage.stop().await;
    verify(found == content, || format!("a copy has {}", found.outline()))
}
