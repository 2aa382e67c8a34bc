//! Streams the state as an etcd database file.
//!
//! The file size must be known before the first byte is sent. To avoid reading the rows twice, an upper bound is
//! computed from the database's row and byte counts; the surplus becomes free pages in the file. No temporary file is
//! needed, only memory for two chunks of rows and one page per B+tree level. Concurrent streams are limited, because
//! each keeps replaced segments on the disk.

use std::collections::VecDeque;

use aws_lc_rs::digest::{Context, SHA256};
use bytes::Bytes;
use detcd_api::peer;
use detcd_bolt::{Bounds, Layout, Writer};
use detcd_convert::RecordError;
use detcd_etcd_format::{self as etcd_format, Entries, FileMember, FileState, RowKey};
use detcd_machine::{Machine, Restorer, Revision, RowRef};
use detcd_runtime::Runtime;
use detcd_state::{State, StateMeter, Unavailable};
use detcd_storage::{ChunkSize, Collect, Extent, Pinned};
use openraft_rt::Instant;
use tokio::sync::OwnedSemaphorePermit;

use crate::raft_records;

const CHUNK: ChunkSize = ChunkSize { rows: 1000, bytes: 256 << 10 };

/// A piece of the file. The last piece is the SHA-256 hash of the whole file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Piece {
    pub bytes: Bytes,
    /// Number of bytes that remain to be sent after this piece, without the hash.
    pub remaining: u64,
}

pub struct SnapshotFile<R: Runtime> {
    pub storage_version: String,
    pinned: Pinned<R, Encoded>,
    writer: Writer,
    /// The bbolt buckets before the `key` bucket.
    before: Vec<(&'static str, Entries)>,
    /// The bbolt buckets that are written after the `key` bucket. They are small enough to be kept in memory.
    behind: VecDeque<(&'static str, Entries)>,
    rows: Rows,
    progress: Progress,
    remaining: u64,
    /// Unlike the crate sha2, AWS-LC is also fast on processors without SHA instructions.
    hash: Context,
    begin: R::Instant,
    meter: StateMeter,
    /// Counts this file towards the limit of concurrent streams until it is dropped.
    _permit: Option<OwnedSemaphorePermit>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Progress {
    Rows,
    Behind,
    Bytes,
    Hash,
    Done,
}

/// `last` is the revision of the last row written to the file so far. `revision` is the store's current revision, which
/// may be higher than that of any row.
#[derive(Debug, Clone, Copy)]
struct Rows {
    last: Option<Revision>,
    revision: i64,
}

impl Rows {
    /// Returns the key of an empty placeholder row that records the store's revision in the file. Returns `None` if a
    /// real row already has that revision, which is always the case except after a restore with `--bump-revision`.
    fn marker(&self) -> Option<Vec<u8>> {
        let newest = self.last.map_or(1, |last| last.main);
        let place = Revision { main: self.revision, sub: 0 };
        let mut key = Vec::new();
        RowKey { revision: place, is_tombstone: false }.encode(&mut key);
        (newest < self.revision).then_some(key)
    }
}

/// Upper bounds for the number and size of the stored rows once they are converted to etcd's encoding. Includes the
/// placeholder row of [`Rows::marker`].
fn bounds(stored: Extent) -> Bounds {
    // A row grows by at most 12 bytes when it is converted. Besides key and value, it takes 61 bytes in detcd and up to
    // 73 in etcd: a 17-byte revision, two lengths of up to 6 bytes, and four numbers of up to 11 bytes. A tombstone
    // does not grow: its overhead is 25 bytes in detcd and up to 24 in etcd.
    const GROWTH_MAX: u64 = 12;
    const KEY_BYTES: u64 = 18;
    let bytes = stored.bytes + stored.rows * GROWTH_MAX + KEY_BYTES;
    Bounds { entries: stored.rows + 1, bytes, key_bytes: KEY_BYTES }
}

/// Returns a writer that expects the rows next.
fn begin_file(before: &[(&str, Entries)], rows: Extent, behind: &[(&str, Entries)]) -> Writer {
    let mut layout = Layout::new();
    for (name, entries) in before {
        layout.bucket(name.as_bytes());
        entries.iter().for_each(|(key, value)| layout.put(key, value));
    }
    layout.reserve(b"key", bounds(rows));
    for (name, entries) in behind {
        layout.bucket(name.as_bytes());
        entries.iter().for_each(|(key, value)| layout.put(key, value));
    }

    let mut writer = Writer::new(layout);
    for (name, entries) in before {
        writer.bucket(name.as_bytes());
        entries.iter().for_each(|(key, value)| writer.put(key, value));
    }
    writer.bucket(b"key");
    writer
}

/// Rows in etcd's encoding.
#[derive(Debug)]
struct Encoded {
    /// Each key, followed by its value.
    bytes: Vec<u8>,
    /// For each row, the end offsets of its key and its value in `bytes`.
    ends: Vec<(usize, usize)>,
    last: Option<Revision>,
}

impl Default for Encoded {
    fn default() -> Self {
        let (bytes, ends) = (Vec::with_capacity(CHUNK.bytes), Vec::with_capacity(CHUNK.rows));
        Self { bytes, ends, last: None }
    }
}

impl Collect for Encoded {
    fn add(&mut self, revision: Revision, row: RowRef<'_>) {
        RowKey::of(revision, row).encode(&mut self.bytes);
        let key_end = self.bytes.len();
        etcd_format::encode_row(row, &mut self.bytes);
        self.ends.push((key_end, self.bytes.len()));
        self.last = Some(revision);
    }
}

impl Encoded {
    fn rows(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        let mut begin = 0;
        self.ends.iter().map(move |&(key_end, end)| {
            let key = &self.bytes[begin..key_end];
            begin = end;
            (key, &self.bytes[key_end..end])
        })
    }
}

impl<R: Runtime> SnapshotFile<R> {
    /// The metadata with which a client asks for [`Self::without_keys`].
    pub const WITHOUT_KEYS: &str = etcd_format::WITHOUT_KEYS;

    pub async fn of(
        applied: &State<R>,
        permit: Option<OwnedSemaphorePermit>,
    ) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let begin = R::Instant::now();
        let pinned = applied.storage().pinned().await?;
        let machine = Restorer::new(pinned.meta().iter().cloned())?.finish()?;
        let state = Self::file_state(&machine, &pinned)?;
        let (before, behind) =
            (etcd_format::before_rows(&machine), etcd_format::behind_rows(&machine, &state));
        let rows = Rows { last: None, revision: machine.revision() };
        let writer = begin_file(&before, pinned.bounds(), &behind);
        Ok(Self {
            storage_version: detcd_config::version::storage(machine.cluster_version()),
            remaining: writer.total_bytes(),
            pinned,
            writer,
            before,
            behind: behind.into(),
            rows,
            progress: Progress::Rows,
            hash: Context::new(&SHA256),
            begin,
            meter: applied.meter().clone(),
            _permit: permit,
        })
    }

    /// Leaves out all rows. No piece may have been taken.
    pub fn without_keys(mut self) -> Self {
        assert_eq!(self.remaining, self.writer.total_bytes(), "the file is unread");
        self.writer = begin_file(&self.before, Extent::default(), self.behind.make_contiguous());
        Self { remaining: self.writer.total_bytes(), progress: Progress::Behind, ..self }
    }

    fn file_state(
        machine: &Machine,
        pinned: &Pinned<R, Encoded>,
    ) -> Result<FileState, RecordError> {
        let last_applied = pinned.last_applied();
        let peer::Membership { configs, nodes } = raft_records::membership_of(last_applied)?;
        let members = nodes.into_iter().map(|node| {
            let attributes = machine.members().get(&node.id).cloned().unwrap_or_default();
            FileMember {
                id: node.id,
                peer_urls: node.peer_urls,
                is_learner: !configs.iter().any(|voters| voters.ids.contains(&node.id)),
                name: attributes.name,
                client_urls: attributes.client_urls,
            }
        });
        Ok(FileState {
            index: last_applied.position.index,
            term: last_applied.position.term,
            members: members.collect(),
        })
    }

    /// Returns the next piece of the file, with at most `bytes_max` bytes. The final piece is the file's SHA-256 hash;
    /// after it, the result is `None`.
    pub async fn next(&mut self, bytes_max: usize) -> Result<Option<Piece>, Unavailable> {
        while self.writer.ready_bytes() < bytes_max && self.progress != Progress::Bytes {
            match self.progress {
                Progress::Rows => self.write_rows().await?,
                Progress::Behind => self.write_behind(),
                Progress::Bytes | Progress::Hash | Progress::Done => break,
            }
        }
        match self.progress {
            Progress::Done => return Ok(None),
            Progress::Hash => {
                self.progress = Progress::Done;
                self.meter.sent_snapshot(self.begin.elapsed());
                let hash = Bytes::copy_from_slice(self.hash.clone().finish().as_ref());
                return Ok(Some(Piece { bytes: hash, remaining: 0 }));
            }
            Progress::Rows | Progress::Behind | Progress::Bytes => {}
        }
        let bytes = self.writer.drain(bytes_max);
        self.hash.update(&bytes);
        self.remaining -= bytes.len() as u64;
        if self.progress == Progress::Bytes && self.writer.ready_bytes() == 0 {
            assert_eq!(self.remaining, 0, "the file has its precomputed size");
            self.progress = Progress::Hash;
        }
        Ok(Some(Piece { bytes, remaining: self.remaining }))
    }

    async fn write_rows(&mut self) -> Result<(), Unavailable> {
        // The next chunk is usually ready, so this task would keep its thread from other tasks.
        R::yield_now().await;
        let chunk = self.pinned.rows(CHUNK).await;
        let chunk = chunk.map_err(|_failed| Unavailable::Stopped)?;
        if let Some(chunk) = chunk {
            chunk.rows().for_each(|(key, value)| self.writer.put(key, value));
            self.rows.last = chunk.last;
            return Ok(());
        }
        if let Some(key) = self.rows.marker() {
            self.writer.put(&key, b"");
        }
        self.progress = Progress::Behind;
        Ok(())
    }

    fn write_behind(&mut self) {
        let Some((name, entries)) = self.behind.pop_front() else {
            self.writer.finish();
            self.progress = Progress::Bytes;
            return;
        };
        self.writer.bucket(name.as_bytes());
        entries.iter().for_each(|(key, value)| self.writer.put(key, value));
    }
}
