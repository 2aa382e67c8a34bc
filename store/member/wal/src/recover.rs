//! Recovers a log. All files are read and checked first; only then is the tail repaired.

use std::collections::BTreeMap;
use std::sync::Arc;

use detcd_runtime::Disk;

use super::error::failed;
use super::frame::{self, ALIGN, Frame};
use super::log_ids::next_after;
use super::replay::{Misfit, Replay};
use super::segment::{self, End, HEADER_BYTES, Header, Segment};
use super::{Damage, Error, Identity, Options, TORN_TAIL};

/// A write reaches the device in units of this size.
const SECTOR_BYTES: usize = 512;

pub(super) struct Recovery {
    pub replay: Replay,
    pub segments: BTreeMap<u64, Segment>,
    /// The last segment and its end. `None` if there was no log.
    pub tail: Option<(Segment, Tail)>,
    pub torn_tail_bytes: u64,
}

/// Where the writer continues in the last segment.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tail {
    pub end: End,
    /// The offset at which the segment's first frame (its checkpoint) ends.
    pub begin: u32,
    pub allocated: u64,
}

/// A segment file whose valid frames have been replayed, with its raw content.
struct Scanned {
    segment: Segment,
    bytes: Vec<u8>,
    end: End,
    /// The offset at which the segment's first frame (its checkpoint) ends.
    begin: u32,
    /// The offset of the last batch.
    batch: u32,
}

/// Reads the cluster id and member id from the log. `None` if there is no log. This does not change the disk.
pub(super) fn identify(disk: &dyn Disk) -> Result<Option<Identity>, Error> {
    let listed = disk.list().map_err(failed("list", "wal-*"))?;
    let oldest = listed.iter().filter(|name| segment::sequence_of(name).is_some()).min();
    let Some(name) = oldest else { return Ok(None) };
    let file = disk.open(name, false).map_err(failed("open", name))?;
    let length = file.len().map_err(failed("read the length of", name))?;
    let mut bytes = vec![0; HEADER_BYTES.min(usize::try_from(length).unwrap_or(HEADER_BYTES))];
    file.read_at(0, &mut bytes).map_err(failed("read", name))?;
    let (header, _) = Header::read(&bytes, name)?;
    Ok(Some(header.identity))
}

/// Recovers the log of `identity` and repairs its tail.
pub(super) fn recover(
    disk: &Arc<dyn Disk>,
    identity: Identity,
    options: &Options,
) -> Result<Recovery, Error> {
    let listed = disk.list().map_err(failed("list", "wal-*"))?;
    let mut names: Vec<(u64, &String)> =
        listed.iter().filter_map(|name| Some((segment::sequence_of(name)?, name))).collect();
    names.sort_unstable();

    let mut replay = Replay::new(options.cache_bytes_max);
    let mut segments = BTreeMap::new();
    let mut last: Option<Scanned> = None;
    for &(sequence, name) in &names {
        let scanned = scan(disk.as_ref(), identity, name, last.as_ref(), &mut replay)?;
        segments.insert(sequence, scanned.segment.clone());
        last = Some(scanned);
    }
    if let Some(&(oldest, _)) = names.first() {
        check_beginning(oldest, &replay)?;
    }
    let torn_end = last.as_ref().map(Scanned::judge_tail).transpose()?;

    // All checks have passed. The disk is changed only from here on.
    for name in listed.iter().filter(|name| segment::is_unfinished(name)) {
        disk.remove(name).map_err(failed("remove", name))?;
    }
    let mut torn_tail_bytes = 0;
    if let (Some(last), Some(torn_end)) = (&last, torn_end) {
        torn_tail_bytes = torn_end.saturating_sub(last.end.offset as usize) as u64;
        if torn_tail_bytes > 0 {
            save_torn_tail(disk.as_ref(), &last.bytes[last.end.offset as usize..torn_end])?;
        }
        last.mend(torn_end)?;
    }
    disk.sync_dir().map_err(failed("sync the directory of", "wal-*"))?;
    let tail = last.map(|last| (last.segment.clone(), last.tail()));
    Ok(Recovery { replay, segments, tail, torn_tail_bytes })
}

fn save_torn_tail(disk: &dyn Disk, bytes: &[u8]) -> Result<(), Error> {
    let file = disk.open(TORN_TAIL, true).map_err(failed("create", TORN_TAIL))?;
    let end = file.len().map_err(failed("read the length of", TORN_TAIL))?;
    let written = file.write_at(end, bytes).and_then(|()| file.sync());
    // The next start writes the tail again.
    written.inspect_err(|_| _ = file.set_len(end)).map_err(failed("write", TORN_TAIL))?;
    disk.sync_dir().map_err(failed("sync the directory of", TORN_TAIL))
}

/// Fails if a segment before `oldest`, the oldest one found, is still needed. Earlier segments may be absent only if
/// all their entries were purged.
fn check_beginning(oldest: u64, replay: &Replay) -> Result<(), Error> {
    let purged = next_after(replay.log_ids.purged());
    if oldest == 0 || (oldest > 1 && replay.locations.first() > purged) {
        return Err(Error::Missing { sequence: oldest.saturating_sub(1) });
    }
    Ok(())
}

/// Reads a segment into `replay`, up to the first invalid frame.
fn scan(
    disk: &dyn Disk,
    identity: Identity,
    name: &str,
    before: Option<&Scanned>,
    replay: &mut Replay,
) -> Result<Scanned, Error> {
    let file = disk.open(name, false).map_err(failed("open", name))?;
    let length = file.len().map_err(failed("read the length of", name))?;
    let Ok(length) = u32::try_from(length) else {
        return Err(Misfit::Damage(Damage::Length).at(name, u32::MAX as usize));
    };
    let mut bytes = vec![0; length as usize];
    file.read_at(0, &mut bytes).map_err(failed("read", name))?;
    let (header, seed) = Header::decode(&bytes, name, identity)?;
    let segment = Segment { name: name.into(), sequence: header.sequence, seed, file };
    if let Some(before) = before {
        before.check_follower(&header)?;
    }

    let checkpoint = next_frame(&bytes, seed, End { offset: header_end(), chain: seed })
        .ok_or_else(|| Misfit::Damage(Damage::Checkpoint).at(name, HEADER_BYTES))?;
    replay.begin(&checkpoint, before.is_none()).map_err(|misfit| misfit.at(name, HEADER_BYTES))?;
    let begin = checkpoint.end;
    let mut batch = begin;
    let mut end = End { offset: begin, chain: checkpoint.crc };
    while let Some(frame) = next_frame(&bytes, seed, end) {
        replay
            .apply(&frame, header.sequence, end.offset)
            .map_err(|misfit| misfit.at(name, end.offset as usize))?;
        batch = frame.batch;
        end = End { offset: frame.end, chain: frame.crc };
    }
    Ok(Scanned { segment, bytes, end, begin, batch })
}

fn header_end() -> u32 {
    u32::try_from(HEADER_BYTES).expect("a header is small")
}

/// Parses the frame at `end`. Returns `None` unless it is valid and contains the checksum of the previous frame.
fn next_frame(bytes: &[u8], seed: u32, end: End) -> Option<Frame<'_>> {
    frame::parse(bytes, seed, end.offset as usize).filter(|frame| frame.previous == end.chain)
}

impl Scanned {
    /// Checks that the segment with header `next` directly follows this one. `next.previous` must be the checksum of
    /// this segment's last frame. A mismatch is corruption, not a torn write, because a segment is synced before the
    /// next one begins.
    fn check_follower(&self, next: &Header) -> Result<(), Error> {
        let expected = self.segment.sequence + 1;
        if next.sequence > expected {
            return Err(Error::Missing { sequence: expected });
        }
        if next.sequence < expected {
            return Err(Misfit::Damage(Damage::Name).at(&next.name(), 0));
        }
        if next.previous != self.end.chain {
            return Err(self.corrupt());
        }
        Ok(())
    }

    fn corrupt(&self) -> Error {
        Misfit::Damage(Damage::Frame).at(&self.segment.name, self.end.offset as usize)
    }

    /// Classifies the bytes after the last valid frame. If they are the remains of an interrupted write (a torn tail),
    /// returns the offset at which they end. If they are all zero, returns the end of the last valid frame. Fails if
    /// no interrupted write can have left them.
    fn judge_tail(&self) -> Result<usize, Error> {
        let damage = self.end.offset as usize;
        let rest = &self.bytes[damage..];
        let Some(last) = rest.iter().rposition(|byte| *byte != 0) else {
            return Ok(damage);
        };
        let torn_end = damage + last + 1;
        let claimed = frame::claimed_bytes(rest).unwrap_or(0);
        let proves = |at: usize| {
            frame::parse(&self.bytes, self.segment.seed, at)
                .is_some_and(|frame| frame.batch as usize > damage || at - damage < claimed)
        };
        if !self.lacks_a_sector(damage) || (damage + ALIGN..torn_end).step_by(ALIGN).any(proves) {
            return Err(self.corrupt());
        }
        Ok(torn_end)
    }

    /// Whether a sector of the frame at `start` is blank or beyond the end of the file.
    fn lacks_a_sector(&self, start: usize) -> bool {
        let Some(length) = frame::claimed_bytes(&self.bytes[start..]) else { return true };
        let is_blank = |from: usize, to: usize| {
            self.bytes[from..to.min(self.bytes.len())].iter().all(|it| *it == 0)
        };
        let (second, end) =
            ((start + 1).next_multiple_of(SECTOR_BYTES), start.saturating_add(length));
        end.next_multiple_of(ALIGN) > self.bytes.len()
            || is_blank(start, second.min(end))
            || (second..end).step_by(SECTOR_BYTES).any(|at| is_blank(at, at + SECTOR_BYTES))
    }

    /// Rewrites the last batch, and overwrites the torn tail with zeros. After a failed sync, data may be readable
    /// although it never reached the disk. Writing the data again makes sure that the next sync really stores it.
    fn mend(&self, torn_end: usize) -> Result<(), Error> {
        let (batch, end) = (self.batch as usize, self.end.offset as usize);
        let name = &self.segment.name;
        let mut rewritten = self.bytes[batch..end].to_vec();
        rewritten.resize(torn_end - batch, 0);
        if !rewritten.is_empty() {
            self.segment.file.write_at(batch as u64, &rewritten).map_err(failed("repair", name))?;
        }
        self.segment.file.sync().map_err(failed("sync", name))
    }

    fn tail(&self) -> Tail {
        Tail { end: self.end, begin: self.begin, allocated: self.bytes.len() as u64 }
    }
}
