//! A member must refuse a log that contradicts itself, say why, and leave the files as they are.
//!
//! The module docs of `detcd-wal` describe the format.

use std::collections::BTreeSet;

use futures_util::FutureExt;

use super::damaged_files::small_segments;
use super::{Experiment, Lab};
use crate::run::operator::mistakes::{Checked, Files, require};

pub(super) const EXPERIMENT: Experiment =
    Experiment { name: "logs", settings: small_segments, perform: |lab| perform(lab).boxed() };

const HEADER_BYTES: usize = 512;
const TORN_TAIL: [u8; 16] = *b"this was torn...";
const SALT_OFFSET: usize = 48;
const FRAME_HEAD_BYTES: usize = 20;
/// The kinds of frames.
const CHECKPOINT: u32 = 1;
const ENTRY: u32 = 2;
const COMMITTED: u32 = 4;
const TRUNCATE: u32 = 5;
const PURGE: u32 = 6;
const INSTALL: u32 = 7;

/// Each case with a part of the error, and its change. The last entry is committed, and has term 1.
type Flaw = (&'static str, &'static str, fn(&mut Log));

const FLAWS: &[Flaw] = &[
    ("an unknown frame", "unknown kind 99", |it| it.append(99, &[])),
    ("a gap", "the next entry must be", |it| it.append(ENTRY, &it.position(1, 2))),
    ("a repeated entry", "the next entry must be", |it| it.append(ENTRY, &it.position(1, 0))),
    ("a lower term", "less than term", |it| it.append(ENTRY, &it.position(0, 1))),
    ("a lost commit", "is committed", |it| it.truncate(1, -1)),
    ("a truncation of another log", "has term 1 here", |it| it.truncate(2, 0)),
    ("a truncation of purged entries", "is purged up to", |it| {
        it.append(PURGE, &it.position(1, 0));
        it.truncate(1, -1);
    }),
    ("a purge beyond the end", "there is no entry", |it| it.append(PURGE, &it.position(1, 1))),
    ("a purge of another log", "has term 1 here", |it| it.append(PURGE, &it.position(2, -1))),
    ("a snapshot of another log", "is committed", |it| it.append(INSTALL, &it.position(2, -1))),
    ("a second checkpoint", "cannot be decoded", |it| it.append(CHECKPOINT, &[0; 4])),
    ("a short frame", "cannot be decoded", |it| it.append(COMMITTED, &[0; 23])),
    ("a long frame", "cannot be decoded", |it| it.append(COMMITTED, &[0; 25])),
    ("a flag of 2", "cannot be decoded", |it| it.append(TRUNCATE, &[2])),
    ("a hole", "a frame is damaged", |it| {
        let hole = it.end().0;
        (0..2).for_each(|_| it.append(COMMITTED, &it.position(1, 0)));
        it.last()[hole] ^= 1;
    }),
    ("a newer format", "format version 2", |it| it.edit_header(8, 2)),
    ("another program's file", "the header is damaged", |it| it.edit_header(0, b'x')),
    ("a garbled header", "the header is damaged", |it| it.last()[100] ^= 1),
    ("a short header", "the header is damaged", |it| it.last().truncate(100)),
    ("another sequence number", "does not match the file name", |it| it.edit_header(32, 99)),
    ("another member's segment", "belongs to member", |it| it.edit_header(24, 0)),
    ("a garbled checkpoint", "the checkpoint is damaged", |it| it.last()[HEADER_BYTES] ^= 1),
    ("a wrong checkpoint", "the checkpoint is damaged", |it| {
        it.last().truncate(HEADER_BYTES);
        it.append(CHECKPOINT, &[0; 4]);
    }),
    ("no checkpoint", "the checkpoint is damaged", |it| {
        it.last().truncate(HEADER_BYTES);
        it.append(COMMITTED, &it.position(1, 0));
    }),
    ("no first segment", "sequence 1 is missing", |it| _ = it.segments.remove(0)),
    ("no second segment", "sequence 2 is missing", |it| _ = it.segments.remove(1)),
    ("a cut segment", "a frame is damaged", |it| it.segments[0].1.truncate(HEADER_BYTES + 64)),
];

/// Files whose names only resemble those of the member's files.
const STRANGERS: [&str; 5] = [
    "wal-9-9.log",
    "wal-+000000000000009-0000000000000009.log",
    "wal-0000000000000009-notes.log",
    "state.redb.new-",
    "state.redb.new-copy",
];
const LEFTOVERS: [&str; 2] = ["wal-0000000000000009-0000000000000009.log.tmp", "state.redb.new-7"];

#[derive(Clone)]
struct Log {
    /// The name and the content of each segment, oldest first.
    segments: Vec<(String, Vec<u8>)>,
    others: Files,
    last_index: u64,
}

impl Log {
    fn files(&self) -> Files {
        self.segments.iter().cloned().chain(self.others.clone()).collect()
    }

    fn last(&mut self) -> &mut Vec<u8> {
        &mut self.segments.last_mut().expect("a log has a segment").1
    }

    /// The position at a distance from the last entry.
    fn position(&self, term: u64, distance: i64) -> Vec<u8> {
        [term, 0, self.last_index.saturating_add_signed(distance)].map(u64::to_le_bytes).concat()
    }

    fn truncate(&mut self, term: u64, distance: i64) {
        self.append(TRUNCATE, &[&[1], &self.position(term, distance)[..]].concat());
    }

    fn edit_header(&mut self, at: usize, byte: u8) {
        let segment = self.last();
        segment[at] = byte;
        let crc = crc32c::crc32c(&segment[..HEADER_BYTES - 4]);
        segment[HEADER_BYTES - 4..HEADER_BYTES].copy_from_slice(&crc.to_le_bytes());
    }

    /// The offset after the last frame, and the checksum of that frame.
    fn end(&mut self) -> (usize, u32) {
        let segment = self.last();
        let (mut end, mut crc) = (HEADER_BYTES, word(segment, HEADER_BYTES - 4));
        while word(segment, end + 16) != 0 {
            crc = word(segment, end);
            end += (FRAME_HEAD_BYTES + word(segment, end + 8) as usize).next_multiple_of(8);
        }
        (end, crc)
    }

    /// Appends a valid frame as a batch of its own.
    fn append(&mut self, kind: u32, body: &[u8]) {
        let (end, previous) = self.end();
        let head = [previous, body.len() as u32, end as u32, kind].map(u32::to_le_bytes).concat();
        let mut frame = [&head, body].concat();
        frame.resize((frame.len() + 4).next_multiple_of(8) - 4, 0);
        let (segment, offset) = (self.last(), (end as u32).to_le_bytes());
        let seed = word(segment, HEADER_BYTES - 4);
        let crc = crc32c::crc32c_append(seed, &[&offset, &frame[..]].concat());
        segment.truncate(end);
        segment.extend(crc.to_le_bytes().into_iter().chain(frame));
    }
}

/// Returns 0 for an offset beyond the end.
fn word(bytes: &[u8], at: usize) -> u32 {
    bytes.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |word| u32::from_le_bytes(*word))
}

async fn perform(lab: Lab) -> Checked {
    let files = lab.prepare_files().await?.into_iter();
    let (segments, others): (Vec<_>, Vec<_>) = files.partition(|(name, _)| name.ends_with(".log"));
    let last_index = lab.members.status(1).applied;
    let log = Log { segments, others: others.into_iter().collect(), last_index };
    // Without a random salt, a client could store a value that passes for a frame.
    let salts: BTreeSet<u32> = log.segments.iter().map(|(_, it)| word(it, SALT_OFFSET)).collect();
    require(salts.len() == log.segments.len(), || {
        format!("the segments share the salts {salts:?}")
    })?;

    let mut valid = log.clone();
    valid.append(COMMITTED, &log.position(1, 0));
    valid.last().extend([0; 2_000].into_iter().chain(TORN_TAIL));
    valid.others.extend(STRANGERS.iter().chain(&LEFTOVERS).map(|it| ((*it).to_owned(), vec![1])));
    lab.accepts("a copy with other files", &valid.files()).await?;
    let left = lab.files(1);
    require(
        STRANGERS.iter().all(|name| left.contains_key(*name))
            && !LEFTOVERS.iter().any(|name| left.contains_key(*name)),
        || format!("a start leaves the files {:?}", left.keys()),
    )?;
    // Old frames could otherwise continue the log at a later start.
    let has_tail = |file: &[u8]| file.windows(TORN_TAIL.len()).any(|it| it == TORN_TAIL);
    let holders = Vec::from_iter(left.iter().filter(|(_, it)| has_tail(it)).map(|(name, _)| name));
    require(matches!(holders[..], [name] if name.starts_with("wal-torn-tail")), || {
        format!("a start leaves the torn tail in {holders:?}")
    })?;

    for (case, reason, flaw) in FLAWS {
        let mut damaged = log.clone();
        flaw(&mut damaged);
        lab.start_on(1, &damaged.files());
        lab.await_refusal(1, case, reason).await?;
        require(lab.files(1) == damaged.files(), || format!("a start changes a log with {case}"))?;
    }
    Ok(())
}
