//! Records misdirected writes, which land at a wrong offset, and tracks the damage that they leave.
//!
//! A misdirected write has two effects: its data is missing at the intended place, and it overwrites other data. In a
//! file that is written once from beginning to end, a program can notice missing data only if more data follows. So the
//! disk also records whether later data was synced.

use crate::disk::directory::FileId;
use crate::disk::state::State;
use crate::disk::torn_writes::Image;

/// A misdirected write and its current effects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Astray {
    /// The file's current name; `None` if it was removed.
    pub file: Option<String>,
    /// The intended offset.
    pub meant: u64,
    /// The actual offset.
    pub landed: u64,
    /// Whether the data is missing at the intended offset. False if the same bytes were already there.
    pub is_missing: bool,
    /// Whether data beyond the intended offset was later written and synced.
    pub is_followed: bool,
}

/// The internal record from which an [`Astray`] is built.
#[derive(Debug)]
pub(super) struct Stray {
    file: FileId,
    meant: u64,
    landed: u64,
    is_missing: bool,
    /// Whether data was later written beyond the intended offset. The next successful sync then sets `is_followed`.
    has_pending: bool,
    is_followed: bool,
}

impl State {
    /// Records a misdirected write of `data`.
    pub(super) fn went_astray(&mut self, file: FileId, (meant, landed): (u64, u64), data: &[u8]) {
        self.counters.writes_astray += 1;
        let is_missing = !is_there(&self.stored(file).image, meant, data);
        let (has_pending, is_followed) = (false, false);
        self.strays.push(Stray { file, meant, landed, is_missing, has_pending, is_followed });
    }

    /// Records a write that landed at its intended `offset`. Once this data is synced, a reader can notice the hole
    /// that an earlier misdirected write left at a lower offset.
    pub(super) fn wrote_behind(&mut self, file: FileId, offset: u64) {
        for stray in self.strays.iter_mut().filter(|it| it.file == file && it.meant < offset) {
            stray.has_pending = true;
        }
    }

    /// Records a successful sync of a file.
    pub(super) fn synced(&mut self, file: FileId) {
        for stray in self.strays.iter_mut().filter(|it| it.file == file) {
            stray.is_followed |= stray.has_pending;
        }
    }

    /// Records that a sync of a file has failed, so its unsynced data will never become durable.
    pub(super) fn abandoned(&mut self, file: FileId) {
        for stray in self.strays.iter_mut().filter(|it| it.file == file) {
            stray.has_pending = false;
        }
    }

    /// Clears `has_pending` of all misdirected writes, because no data waits for a sync after a power loss.
    pub(super) fn forget_unsynced(&mut self) {
        self.strays.iter_mut().for_each(|stray| stray.has_pending = false);
    }

    pub(super) fn astray(&self) -> Vec<Astray> {
        let told = |stray: &Stray| {
            let Stray { file, meant, landed, is_missing, is_followed, .. } = *stray;
            let file = self.directory.name_of(file).map(str::to_owned);
            Astray { file, meant, landed, is_missing, is_followed }
        };
        self.strays.iter().map(told).collect()
    }
}

/// Whether the file already contains `data` at `offset`. Trailing zeros of `data` only preallocate space and are
/// ignored.
fn is_there(image: &Image, offset: u64, data: &[u8]) -> bool {
    let bytes = data.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let from = usize::try_from(offset).expect("a simulated file fits into memory");
    bytes == 0 || image.current().get(from..from + bytes) == Some(&data[..bytes])
}
