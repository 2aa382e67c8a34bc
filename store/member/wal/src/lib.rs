//! The write-ahead log of a member: it stores Raft's entries, the vote and the commit index durably.
//!
//! Payloads and votes are opaque bytes here, so the log is independent of replication and of the state machine.
//!
//! # Format
//!
//! A log is a chain of segment files, `wal-<sequence>-<first index>.log`, with numbers of 16 hexadecimal digits. A
//! segment consists of a header of 512 bytes (magic number, format version, owner, sequence, first index, last checksum
//! of the previous segment, a random salt, CRC32C), frames, and zeros. A segment is written as `….log.tmp`, synced and
//! renamed, and the directory is synced, before any of its content is acknowledged. So a file that ends with `.log` has
//! a valid header and a valid first frame, the *checkpoint*. The checkpoint contains the vote, the commit index, the
//! purged position and the last position of the earlier segments, which can therefore be removed when their entries are
//! purged.
//!
//! A frame is little-endian and padded with zeros to a multiple of 8 bytes:
//!
//! | bytes | field |
//! |---|---|
//! | 0..4 | CRC32C of all following fields, seeded by the segment's header and the frame's offset |
//! | 4..8 | the checksum of the previous frame |
//! | 8..12 | length of the body |
//! | 12..16 | offset of the first frame of its batch |
//! | 16..20 | kind |
//! | 20.. | body |
//!
//! The seed makes the checksum fail if a frame lands in the wrong segment or at the wrong offset. The checksum of the
//! previous frame detects stale and repeated frames. Term and vote are one opaque body, so they are always recovered
//! together.
//!
//! # Group commit
//!
//! One task writes. During a sync, the next batch is collected. A batch is one write and one sync, and the next batch
//! is written only after that sync has returned. A failed write or sync ends the log: all waiting callers are notified,
//! and every later call fails. Nothing is retried, because after a failed sync, data may be readable although it never
//! reaches the disk. For the same reason, recovery writes the last batch again before it trusts this batch.
//!
//! # Torn tails and holes
//!
//! Recovery must tell a *torn tail* (an interrupted write that was never acknowledged) from a *hole* (damage to synced
//! data). If power is lost during a write, any subset of the batch's sectors may survive. So an intact frame after a
//! damaged one proves nothing if both belong to the same batch. However, a batch is written only after the previous one
//! was synced. This gives the rule: damage at offset `d` of the last segment is a hole if an intact frame belongs to a
//! batch that begins after `d`. It is also a hole if no sector of the damaged frame is blank, because a sector that
//! missed a write still has its zeros, or if the frame's length covers an intact frame. Damage in an earlier segment is
//! always a hole, because a segment is complete and synced before the next one begins. On a hole, recovery fails with
//! [`Error::Corrupt`] and changes nothing.
//!
//! Any other damage looks like a torn tail, although it may have hit acknowledged frames. So recovery first appends
//! the tail to the file [`TORN_TAIL`], and then overwrites it with zeros. The caller renames that file when the other
//! members have ruled out a loss.

mod cache;
mod durable_offset;
mod error;
mod frame;
mod group_commit;
mod locations;
mod log;
mod log_ids;
mod meter;
mod queue;
mod read;
mod recover;
mod replay;
mod segment;
mod state;
mod writer;

use bytes::Bytes;
use detcd_runtime::WAL_PREFIX;

pub use self::durable_offset::{DurableEnd, DurableEndReader};
pub use self::error::{Damage, Error, Refusal};
pub use self::log::Log;

/// The name of the file in which recovery saves a torn tail before it erases that tail from the log.
pub const TORN_TAIL: &str = "wal-torn-tail";

/// A position in the Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Position {
    pub term: u64,
    pub node: u64,
    pub index: u64,
}

/// Whether a file belongs to the log, even under a temporary name.
pub fn owns(name: &str) -> bool {
    name.starts_with(WAL_PREFIX)
}

/// Whether a file name is that of a log segment, as opposed to a temporary file.
pub fn is_segment(name: &str) -> bool {
    segment::sequence_of(name).is_some()
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub position: Position,
    pub payload: Bytes,
}

/// The owner of a log. Every segment contains it, and a log with another owner is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    pub cluster_id: u64,
    pub member_id: u64,
}

/// Size limits of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Options {
    /// Maximum size of a segment before the next one begins, in bytes; at most 1 GiB.
    pub segment_bytes_max: u64,
    /// Maximum size in bytes of the entries that stay in memory for readers. Entries that are not durable yet always
    /// stay in memory, even beyond this limit.
    pub cache_bytes_max: usize,
    /// Maximum size of a batch in bytes. A single entry may exceed it.
    pub batch_bytes_max: usize,
    /// Size of the queue in bytes beyond which [`Log::room`] waits.
    pub queue_bytes_max: usize,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            segment_bytes_max: 64 << 20,
            cache_bytes_max: 64 << 20,
            batch_bytes_max: 8 << 20,
            queue_bytes_max: 64 << 20,
        }
    }
}

/// The recovered content of a log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Recovered {
    pub vote: Option<Bytes>,
    /// The last durable commit index.
    pub committed: Option<Position>,
    /// The last purged position.
    pub purged: Option<Position>,
    /// The position of the last entry. If all entries were purged, the position of the last purged one.
    pub last: Option<Position>,
    /// Size in bytes of the torn tail that recovery discarded.
    pub torn_tail_bytes: u64,
}

#[deprecated(note = "use `DurableEnd`")]
pub type Reach = DurableEnd;

#[deprecated(note = "use `DurableEndReader`")]
pub type Reached = DurableEndReader;
