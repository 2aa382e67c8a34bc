//! Writes batches to the last segment, each with one write and one sync. This blocks the thread.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use detcd_runtime::Disk;

use super::durable_offset::DurableEnd;
use super::error::failed;
use super::frame::{self, Checkpoint, Place, Record};
use super::locations::Location;
use super::log_ids::next_after;
use super::queue::{Batch, Op};
use super::recover::Tail;
use super::segment::{self, Header, Segment};
use super::{Error, Identity, Options, Position};

/// A segment is preallocated in this many steps up to its maximum size, so that most syncs do not change the file's
/// metadata.
const GROWTH_DIVISOR: u64 = 64;
const GROWTH_BYTES_MIN: u64 = 4 << 10;
/// Nothing is preallocated while the average batch has at least this size. The zeros would double the written bytes
/// and save few updates of the metadata.
const LARGE_BATCH_BYTES: usize = 16 << 10;
/// Zeros are written in small pieces. After one large write, Linux caches the range in large pages, and may write a
/// whole large page again for each small batch.
static ZEROS: [u8; 16 << 10] = [0; 16 << 10];
/// A buffer that has grown beyond this size is released after its batch.
const BUFFER_BYTES_KEPT: usize = 16 << 20;

/// The log's state as of the last written frame. It becomes the checkpoint of the next segment.
#[derive(Debug, Clone, Default)]
pub(super) struct Written {
    pub purged: Option<Position>,
    pub last: Option<Position>,
    pub committed: Option<Position>,
    pub vote: Option<Bytes>,
}

/// Settings that do not change while a log is open.
#[derive(Clone)]
pub(super) struct Setting {
    pub disk: Arc<dyn Disk>,
    pub identity: Identity,
    pub options: Options,
    pub random: fn() -> u64,
}

/// Appends batches to the last segment. Only the writing task uses it.
pub(super) struct Writer {
    setting: Setting,
    segment: Segment,
    tail: Tail,
    written: Written,
    buffer: Vec<u8>,
    /// A moving average of the sizes of recent batches.
    average_bytes: usize,
}

/// The result of writing a batch.
#[derive(Debug, Default)]
pub(super) struct Receipt {
    /// The locations of the batch's entries, in order.
    pub locations: Vec<Location>,
    /// The segment that was created for the batch, if the previous segment had no room.
    pub created: Option<Segment>,
    /// The durable end of the log after this batch.
    pub reach: DurableEnd,
}

impl fmt::Debug for Writer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Writer").field("segment", &self.segment).finish_non_exhaustive()
    }
}

impl Writer {
    /// Creates a writer that appends to a recovered log.
    pub(super) fn resume(setting: Setting, segment: Segment, tail: Tail, written: Written) -> Self {
        Self { setting, segment, tail, written, buffer: Vec::new(), average_bytes: 0 }
    }

    /// Creates an empty log.
    pub(super) fn begin(setting: Setting) -> Result<Self, Error> {
        let written = Written::default();
        let (segment, tail) = create(&setting, 1, 0, &written)?;
        Ok(Self::resume(setting, segment, tail, written))
    }

    /// The segment that is being written.
    pub(super) fn segment(&self) -> &Segment {
        &self.segment
    }

    /// Makes a batch durable. After an error, nothing more may be written to the log.
    pub(super) fn write(&mut self, batch: &Batch) -> Result<Receipt, Error> {
        let mut receipt = Receipt::default();
        let room = self.setting.options.segment_bytes_max.saturating_sub(self.offset());
        if self.tail.end.offset > self.tail.begin && batch.bytes as u64 > room {
            let sequence = self.segment.sequence + 1;
            let previous = self.tail.end.chain;
            let (segment, tail) = create(&self.setting, sequence, previous, &self.written)?;
            (self.segment, self.tail) = (segment, tail);
            receipt.created = Some(self.segment.clone());
        }
        self.buffer.clear();
        self.encode(batch, &mut receipt.locations);
        if !self.buffer.is_empty() {
            self.flush()?;
        }
        if self.buffer.capacity() > BUFFER_BYTES_KEPT {
            self.buffer = Vec::new();
        }
        receipt.reach = self.reach();
        Ok(receipt)
    }

    /// The position on the disk up to which the log is durable.
    pub(super) fn reach(&self) -> DurableEnd {
        DurableEnd { file: self.segment.name.clone(), bytes: self.offset() }
    }

    fn offset(&self) -> u64 {
        u64::from(self.tail.end.offset)
    }

    fn encode(&mut self, batch: &Batch, locations: &mut Vec<Location>) {
        for queued in &batch.ops {
            match &queued.op {
                Op::Append(entries) => {
                    for entry in entries {
                        let next = next_after(self.written.last);
                        assert_eq!(entry.position.index, next, "the file has no gaps");
                        let location = self.push(&Record::Entry(entry.position, &entry.payload));
                        let payload_bytes = u32::try_from(entry.payload.len())
                            .expect("larger payloads are refused when they come in");
                        locations.push(Location { payload_bytes, ..location });
                        self.written.last = Some(entry.position);
                    }
                }
                Op::Vote(vote) => {
                    self.push(&Record::Vote(vote));
                    self.written.vote = Some(vote.clone());
                }
                Op::Truncate(last) => {
                    self.push(&Record::Truncate(*last));
                    self.written.last = *last;
                }
                Op::Purge(upto) => {
                    let next = next_after(self.written.last);
                    assert!(upto.index < next, "entry {next} is purged before it is written");
                    self.push(&Record::Purge(*upto));
                    self.written.purged = Some(*upto);
                }
                Op::Install(upto) => {
                    self.push(&Record::Install(*upto));
                    self.written.purged = Some(*upto);
                    self.written.last = Some(*upto);
                }
                // Store a commit index only if it lies within the log. A higher one comes from a snapshot, and
                // installing the snapshot already implies that its entries are committed.
                Op::Commit(mark) if mark.index < next_after(self.written.last) => {
                    self.push(&Record::Committed(*mark));
                    self.written.committed = Some(*mark);
                }
                Op::Commit(_) => {}
            }
        }
    }

    /// Adds a frame to the buffer and returns the location at which it will be written.
    fn push(&mut self, record: &Record<'_>) -> Location {
        let batch = self.tail.end.offset;
        let written = u32::try_from(self.buffer.len()).expect("a batch is below 1 GiB");
        let offset = batch.checked_add(written).expect("a segment is below 4 GiB");
        let place = Place { seed: self.segment.seed, offset, batch, previous: self.tail.end.chain };
        self.tail.end.chain = frame::encode(&mut self.buffer, place, record);
        Location { segment: self.segment.sequence, offset, payload_bytes: 0 }
    }

    /// Writes and syncs the buffer.
    fn flush(&mut self) -> Result<(), Error> {
        let start = self.offset();
        let batch_end = start + self.buffer.len() as u64;
        let name = &self.segment.name;
        assert!(start <= self.tail.allocated, "{name} has a hole before offset {start}");
        self.segment.file.write_at(start, &self.buffer).map_err(failed("write", name))?;
        self.average_bytes = self.average_bytes / 4 * 3 + self.buffer.len() / 4;
        if batch_end > self.tail.allocated {
            let limit = self.setting.options.segment_bytes_max;
            let growth = (limit / GROWTH_DIVISOR).max(GROWTH_BYTES_MIN);
            let is_small = self.average_bytes < LARGE_BATCH_BYTES;
            let wanted = if is_small { batch_end.next_multiple_of(growth).min(limit) } else { 0 };
            self.tail.allocated = wanted.max(batch_end);
            for offset in (batch_end..wanted).step_by(ZEROS.len()) {
                let rest = usize::try_from(wanted - offset).expect("a segment fits into memory");
                let zeros = &ZEROS[..rest.min(ZEROS.len())];
                self.segment.file.write_at(offset, zeros).map_err(failed("write", name))?;
            }
        }
        self.segment.file.sync().map_err(failed("sync", name))?;
        self.tail.end.offset = u32::try_from(batch_end).expect("a segment is below 4 GiB");
        Ok(())
    }
}

fn create(
    setting: &Setting,
    sequence: u64,
    previous: u32,
    written: &Written,
) -> Result<(Segment, Tail), Error> {
    let Written { purged, last, committed, vote } = written;
    let header = Header {
        identity: setting.identity,
        sequence,
        first_index: next_after(*last),
        previous,
        salt: (setting.random)(),
    };
    let checkpoint =
        Checkpoint { purged: *purged, last: *last, committed: *committed, vote: vote.as_deref() };
    let (segment, end) = segment::create(setting.disk.as_ref(), &header, &checkpoint)?;
    let begin = end.offset;
    Ok((segment, Tail { end, begin, allocated: u64::from(begin) }))
}

/// Deletes a segment file, which must be the oldest one. The directory is synced after each deletion, so a crash never
/// leaves a gap in the sequence of segments.
pub(super) fn remove(disk: &dyn Disk, Segment { name, .. }: &Segment) -> Result<(), Error> {
    disk.remove(name).map_err(failed("remove", name))?;
    disk.sync_dir().map_err(failed("sync the directory of", name))
}
