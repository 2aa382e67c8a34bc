//! Parses and prints the settings for chunk, cache and segment sizes, and for the lease checkpoint interval.

use std::fmt::{self, Formatter};
use std::time::Duration;

use scenario_language::{Cursor, Parsed, Span};

use super::parse::Parser;
use crate::sizes::Sizes;

/// The largest segment size that the write-ahead log accepts.
const SEGMENT_BYTES_MAX: u64 = 1 << 30;
const CACHE_BYTES_MAX: u64 = 1 << 30;
/// The shortest interval between lease checkpoints. More frequent checkpoints would fill most of the log.
const CHECKPOINT_INTERVAL_MIN: Duration = Duration::from_millis(100);

impl Parser {
    /// Parses the value of a setting that belongs to `Sizes`. Returns false for any other setting.
    pub(super) fn size(&mut self, setting: &str, line: &mut Cursor<'_>) -> Parsed<bool> {
        let sizes = &mut self.plan.cluster.sizes;
        match setting {
            "chunk-rows" => sizes.chunk_rows = Some(line.count(1..=1_000_000)?),
            "cache-bytes" => sizes.cache_bytes = Some(line.count(0..=CACHE_BYTES_MAX)?),
            "pending-bytes" => sizes.pending_bytes = Some(line.count(1..=CACHE_BYTES_MAX)?),
            "segment-bytes" => {
                sizes.segment_bytes = Some(line.count(1_024..=SEGMENT_BYTES_MAX)? as u64);
            }
            "checkpoint-interval" => {
                sizes.checkpoint_interval = Some(line.span(CHECKPOINT_INTERVAL_MIN)?);
            }
            _ => return Ok(false),
        }
        Ok(true)
    }
}

pub(super) fn print(out: &mut Formatter<'_>, sizes: &Sizes) -> fmt::Result {
    let Sizes { chunk_rows, cache_bytes, pending_bytes, segment_bytes, checkpoint_interval } =
        sizes;
    if let Some(rows) = chunk_rows {
        writeln!(out, "chunk-rows {rows}")?;
    }
    if let Some(bytes) = cache_bytes {
        writeln!(out, "cache-bytes {bytes}")?;
    }
    if let Some(bytes) = pending_bytes {
        writeln!(out, "pending-bytes {bytes}")?;
    }
    if let Some(bytes) = segment_bytes {
        writeln!(out, "segment-bytes {bytes}")?;
    }
    if let Some(interval) = checkpoint_interval {
        writeln!(out, "checkpoint-interval {}", Span(*interval))?;
    }
    Ok(())
}
