//! A database with its model, for forms that take it through fixed steps.

use std::time::Duration;

use bytes::Bytes;
use detcd_machine::{Change, Revision, RowRef};
use detcd_node::config::Sizes;
use detcd_node::runtime::Disk;
use detcd_node::storage::{ChunkSize, Encoding, Error, Options, Recovered};
use futures_util::FutureExt;
use openraft_rt::{AsyncRuntime, Watch};
use sim::SimRuntime;

use super::database_model::{Content, put};
use super::lives::{verify, working};
use super::tap::Tap;
use super::transfers::{self, IDENTITY, Pinned, Storage, Watched, Writer, replay};
use crate::dice::Dice;
use crate::run::operator::drills::lab::wait;
use crate::run::operator::mistakes::Checked;

/// No commit is due for its age within this time.
pub(super) const FLUSH_INTERVAL: Duration = Duration::from_secs(20);
pub(super) const CHUNK_ROWS: usize = 4;
pub(super) const LAST_REVISION: Revision = Revision { main: i64::MAX, sub: 0 };

pub(super) struct Specimen {
    pub(super) storage: Storage,
    pub(super) tap: Tap,
    /// At first, the log covers every index.
    pub(super) log_durable: <Watched as Watch>::Sender<Option<u64>>,
    pub(super) recovered: Recovered,
    pub(super) model: Content,
    pub(super) dice: Dice,
}

/// The calls that read rows.
#[derive(Debug, Clone, Copy)]
pub(super) enum Reading {
    Fetch,
    FetchAll,
    Single,
    Values,
    Packed,
    Scan,
    Replay,
    Backup,
    Snapshot,
}

pub(super) const READINGS: [Reading; 9] = [
    Reading::Fetch,
    Reading::FetchAll,
    Reading::Single,
    Reading::Values,
    Reading::Packed,
    Reading::Scan,
    Reading::Replay,
    Reading::Backup,
    Reading::Snapshot,
];

/// Packs a row in its stored form.
pub(super) struct Stored;

impl Encoding for Stored {
    fn len(row: RowRef<'_>) -> usize {
        row.to_row().encode().len()
    }

    fn encode(row: RowRef<'_>, out: &mut Vec<u8>) {
        row.encode(out);
    }
}

/// Small chunks, and no caches.
pub(super) fn bare() -> Sizes {
    Sizes { chunk_rows: CHUNK_ROWS, row_cache_bytes: 0, page_cache_bytes: 0, ..Sizes::default() }
}

/// The whole snapshot stream of a database with this content.
pub(super) async fn snapshot_of(content: &Content) -> Checked<Bytes> {
    let leader = working("a new database", transfers::build(content).await)?;
    let stream = working("a snapshot", read_snapshot(&leader.storage).await)?;
    leader.storage.stop().await;
    Ok(stream)
}

async fn read_snapshot(storage: &Storage) -> Result<Bytes, Error> {
    let (mut reader, mut stream) = (storage.snapshot().await?, Vec::new());
    while let Some(chunk) = reader.next_chunk(usize::MAX).await? {
        stream.extend(chunk);
    }
    Ok(stream.into())
}

/// Whether the work is still unfinished after a second.
pub(super) async fn is_waiting(work: impl Future + Send) -> bool {
    SimRuntime::timeout(Duration::from_secs(1), work).await.is_err()
}

impl Specimen {
    /// Opens the database on the disk. The model is empty.
    pub(super) async fn open(tap: Tap, sizes: Sizes, dice: &Dice) -> Result<Self, Error> {
        let (log_durable, durable) = Watched::channel(Some(u64::MAX));
        let options = Options { flush_interval: FLUSH_INTERVAL, sizes };
        let (storage, recovered) = Storage::open(tap.shared(), IDENTITY, options, durable).await?;
        let (model, dice) = (Content::default(), dice.clone());
        Ok(Self { storage, tap, log_durable, recovered, model, dice })
    }

    /// Creates a database on a disk of its own.
    pub(super) async fn new(sizes: Sizes, dice: &Dice) -> Checked<Self> {
        working("opening", Self::open(Tap::new(&transfers::spare_disk()), sizes, dice).await)
    }

    pub(super) async fn reopen(self, sizes: Sizes) -> Checked<Self> {
        self.storage.stop().await;
        let opened = Self::open(Tap::new(&self.tap.disk), sizes, &self.dice).await;
        Ok(Self { model: self.model, ..working("opening", opened)? })
    }

    /// Stages the changes of the next entry.
    pub(super) fn stage(&mut self, changes: Vec<Change>) {
        self.model.apply(&changes);
        self.storage.stage(self.model.advance(), changes);
    }

    /// Stages an entry that puts `count` values.
    pub(super) fn stage_rows(&mut self, count: u64, bytes: usize) -> Vec<Revision> {
        let revisions: Vec<_> = (0..count).map(|sub| self.model.next_revision(sub)).collect();
        let changes = revisions.iter().map(|it| put(*it, bytes, &mut self.dice)).collect();
        self.stage(changes);
        revisions
    }

    pub(super) fn stage_removals(&mut self, revisions: &[Revision]) {
        self.stage(revisions.iter().map(|it| Change::Remove { revision: *it }).collect());
    }

    pub(super) async fn commit(&self) -> Checked {
        working("a commit", self.storage.flush().await).map(drop)
    }

    pub(super) async fn commit_rows(&mut self, count: u64, bytes: usize) -> Checked<Vec<Revision>> {
        let revisions = self.stage_rows(count, bytes);
        self.commit().await.map(|()| revisions)
    }

    /// Commits rows and removes some of them, so that a defragmentation must copy the others.
    pub(super) async fn fragment(&mut self, count: u64) -> Checked {
        let rows = self.commit_rows(count, 1_000).await?;
        self.stage_removals(&Vec::from_iter(rows.into_iter().step_by(6)));
        self.commit().await
    }

    /// The state of a leader that is one entry ahead.
    pub(super) fn ahead(&mut self) -> Content {
        let mut ahead = self.model.clone();
        ahead.apply(&ahead.draw_removals(&mut self.dice));
        ahead.apply(&[put(ahead.next_revision(0), 10, &mut self.dice)]);
        ahead.advance();
        ahead
    }

    /// Writes a snapshot stream in pieces of `bytes` bytes, but does not complete it.
    pub(super) async fn receive(&self, stream: &Bytes, bytes: usize) -> Result<Writer, Error> {
        let mut writer = self.storage.install().await?;
        for piece in stream.chunks(bytes) {
            writer.write(stream.slice_ref(piece)).await?;
        }
        Ok(writer)
    }

    /// Reads all rows of the model, and ignores their content.
    pub(super) async fn read(&self, reading: Reading) -> Result<(), Error> {
        let (storage, all) = (&self.storage, self.model.rows.keys().copied().collect::<Vec<_>>());
        match reading {
            Reading::Fetch => storage.fetch(all).await.map(drop),
            Reading::FetchAll => storage.fetch_all(all).await.map(drop),
            Reading::Single => all.iter().try_for_each(|it| storage.read(*it).map(drop)),
            Reading::Values => storage.values(all).await.map(drop),
            Reading::Packed => storage.packed_values::<Stored>(all).await.map(drop),
            Reading::Scan => {
                storage.scan(Revision::default(), LAST_REVISION, 1_000, 1 << 30).await.map(drop)
            }
            Reading::Replay => replay(storage).await.map(drop),
            Reading::Backup => {
                let mut pinned: Pinned = storage.pinned().await?;
                while pinned.rows(ChunkSize { rows: CHUNK_ROWS, bytes: 1 << 30 }).await?.is_some() {
                }
                Ok(())
            }
            Reading::Snapshot => read_snapshot(storage).await.map(drop),
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.storage.failed().now_or_never().is_some()
    }

    /// The database works, has the state of the model, and takes no space besides its files.
    pub(super) async fn check_settled(&self, case: &str) -> Checked {
        self.commit().await?;
        let found = working(case, replay(&self.storage).await)?;
        verify(found == self.model, || format!("after {case}, the state has {}", found.outline()))?;
        // Unused files are removed in the background.
        wait(200).await;
        // The simulated disk frees a removed file only at this sync.
        working("a sync", self.tap.sync_dir())?;
        let (disk, bytes) = (&self.tap.disk, self.storage.size().0);
        verify(disk.used_bytes() == bytes, || {
            let (names, used) = (disk.names(), disk.used_bytes());
            format!("after {case}, a database of {bytes} bytes takes {used} bytes in {names:?}")
        })
    }
}
