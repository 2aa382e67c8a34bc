//! Rebuilds the log from its frames.

use bytes::Bytes;

use super::cache::Cache;
use super::frame::{Checkpoint, Frame, Record, Unreadable};
use super::locations::{Location, Locations};
use super::log_ids::{Installed, LogIds, next_after};
use super::{Damage, Entry, Error, Position, Refusal};

/// The content of the log, as far as its frames have been processed.
#[derive(Debug, Default)]
pub(super) struct Replay {
    pub log_ids: LogIds,
    pub vote: Option<Bytes>,
    pub locations: Locations,
    pub cache: Cache,
}

/// Why a frame contradicts the log.
pub(super) enum Misfit {
    Kind(u32),
    Damage(Damage),
}

impl From<Refusal> for Misfit {
    fn from(refusal: Refusal) -> Self {
        Self::Damage(Damage::Order(refusal))
    }
}

impl Misfit {
    /// Converts this to an error that names the segment and the offset of the frame.
    pub(super) fn at(self, segment: &str, offset: usize) -> Error {
        let segment = segment.to_owned();
        let offset = offset as u64;
        match self {
            Self::Kind(kind) => Error::Kind { segment, offset, kind },
            Self::Damage(damage) => Error::Corrupt { segment, offset, damage },
        }
    }
}

impl Replay {
    pub(super) fn new(cache_bytes_max: usize) -> Self {
        Self { cache: Cache::new(cache_bytes_max), ..Self::default() }
    }

    /// Replays a segment's checkpoint frame. In the `oldest` segment, it sets the initial state. In later segments, it
    /// must match the state replayed so far.
    pub(super) fn begin(&mut self, frame: &Frame<'_>, oldest: bool) -> Result<(), Misfit> {
        let Record::Checkpoint(checkpoint) = record(frame)? else {
            return Err(Misfit::Damage(Damage::Checkpoint));
        };
        if oldest {
            let Checkpoint { purged, last, committed, vote } = checkpoint;
            self.log_ids = LogIds::from_checkpoint(purged, last, committed);
            self.vote = vote.map(Bytes::copy_from_slice);
            self.locations = Locations::starting_at(self.log_ids.next());
            self.cache.reset(self.log_ids.next());
        } else if checkpoint != self.checkpoint() {
            return Err(Misfit::Damage(Damage::Checkpoint));
        }
        Ok(())
    }

    fn checkpoint(&self) -> Checkpoint<'_> {
        Checkpoint {
            purged: self.log_ids.purged(),
            last: self.log_ids.last(),
            committed: self.log_ids.committed(),
            vote: self.vote.as_deref(),
        }
    }

    /// Replays a frame other than a checkpoint. The frame is at `offset` in segment `sequence`.
    pub(super) fn apply(
        &mut self,
        frame: &Frame<'_>,
        sequence: u64,
        offset: u32,
    ) -> Result<(), Misfit> {
        match record(frame)? {
            Record::Checkpoint(_) => return Err(Misfit::Damage(Damage::Content)),
            Record::Entry(position, payload) => self.append(position, payload, sequence, offset)?,
            Record::Vote(vote) => self.vote = Some(Bytes::copy_from_slice(vote)),
            Record::Committed(position) => {
                self.log_ids.commit(position);
            }
            Record::Truncate(last) => {
                if let Some(end) = self.log_ids.truncate(last)? {
                    self.locations.truncate(end);
                    self.cache.truncate(end);
                }
            }
            Record::Purge(upto) => {
                self.log_ids.purge(upto)?;
                self.drop_purged();
            }
            Record::Install(upto) => self.install(upto)?,
        }
        Ok(())
    }

    fn append(
        &mut self,
        position: Position,
        payload: &[u8],
        segment: u64,
        offset: u32,
    ) -> Result<(), Misfit> {
        self.log_ids.check_append(std::iter::once(position))?;
        self.log_ids.append(position);
        let payload_bytes = u32::try_from(payload.len()).expect("a frame's length has 32 bits");
        self.locations.push(position.index, Location { segment, offset, payload_bytes });
        self.cache.push(Entry { position, payload: Bytes::copy_from_slice(payload) });
        self.cache.shrink(self.log_ids.next());
        Ok(())
    }

    fn install(&mut self, upto: Position) -> Result<(), Misfit> {
        match self.log_ids.install(upto)? {
            Installed::Nothing => {}
            Installed::Purged => self.drop_purged(),
            Installed::Reset => {
                self.locations = Locations::starting_at(self.log_ids.next());
                self.cache.reset(self.log_ids.next());
            }
        }
        Ok(())
    }

    fn drop_purged(&mut self) {
        let first = next_after(self.log_ids.purged());
        self.locations.purge(first);
        self.cache.purge(first);
    }
}

fn record<'a>(frame: &Frame<'a>) -> Result<Record<'a>, Misfit> {
    frame.record().map_err(|unreadable| match unreadable {
        Unreadable::Kind(kind) => Misfit::Kind(kind),
        Unreadable::Content => Misfit::Damage(Damage::Content),
    })
}
