//! The content of one file, now and after a power loss.
//!
//! A sector written since the last sync is *pending*. Only for these sectors does the image keep older versions. A sync
//! drops them, and a power loss may restore any of them.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::io;

use crate::disk::SECTOR_BYTES;
use crate::random::Draw;

const SECTOR: usize = SECTOR_BYTES as usize;

#[derive(Debug, Clone, Default)]
pub(super) struct Image {
    current: Vec<u8>,
    durable_len: usize,
    pending: BTreeMap<usize, Pending>,
    /// Changes of the file's length since the last sync.
    lengths: Vec<LengthChange>,
}

#[derive(Debug, Clone)]
struct LengthChange {
    from: usize,
    to: usize,
    cause: Cause,
}

/// The kind of call that changed a file's length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    /// A write beyond the end. A power loss may keep any part of the growth.
    Write,
    /// A call of `set_len`. The new length survives a power loss completely or not at all.
    SetLen,
}

/// A sector written since the last sync.
#[derive(Debug, Clone)]
struct Pending {
    /// The durable content, padded with zeros.
    durable: Box<[u8; SECTOR]>,
    /// The versions between the durable and the current content, oldest first.
    intermediate: Vec<[u8; SECTOR]>,
    /// Whether a sync failed after this sector was written. If so, later syncs do not make the sector durable unless it
    /// is written again.
    abandoned: bool,
}

/// Decides which changes survive a power loss.
pub(super) struct Survival<D> {
    /// The probability that an unsynced sector survives, in parts per million.
    pub(super) per_million: u32,
    /// A function that returns the random bits for a `Decision`.
    pub(super) draw: D,
}

/// What a random decision is about: the surviving length of the file, or whether a sector survives.
#[derive(Debug, Clone, Copy)]
pub(super) enum Decision {
    Length(u64),
    Sector(usize),
    Intermediate { sector: usize, version: usize },
}

impl Image {
    pub(super) fn from_durable(bytes: Vec<u8>) -> Self {
        Self { durable_len: bytes.len(), current: bytes, ..Self::default() }
    }

    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.current
    }

    pub(super) fn len(&self) -> usize {
        self.current.len()
    }

    pub(super) fn current(&self) -> &[u8] {
        &self.current
    }

    pub(super) fn pending_count(&self) -> usize {
        self.pending.len()
    }

    pub(super) fn read(&self, offset: usize, buffer: &mut [u8]) -> io::Result<()> {
        let end = offset.checked_add(buffer.len()).ok_or(io::ErrorKind::UnexpectedEof)?;
        let bytes = self.current.get(offset..end).ok_or(io::ErrorKind::UnexpectedEof)?;
        buffer.copy_from_slice(bytes);
        Ok(())
    }

    pub(super) fn write(&mut self, offset: usize, data: &[u8]) {
        if data.is_empty() {
            return;
        }
        let end = offset + data.len();
        for sector in offset / SECTOR..end.div_ceil(SECTOR) {
            self.touch(sector);
        }
        if self.current.len() < end {
            self.resize(end, Cause::Write);
        }
        self.current[offset..end].copy_from_slice(data);
    }

    pub(super) fn set_len(&mut self, len: usize) {
        // A power loss may undo a truncation, so the truncated sectors are saved. Growth needs no copy, because the new
        // bytes are zeros either way.
        for sector in len / SECTOR..self.current.len().min(self.durable_len).div_ceil(SECTOR) {
            self.touch(sector);
        }
        self.resize(len, Cause::SetLen);
        // Sectors beyond both the current and the durable end have no content to keep.
        self.pending.retain(|sector, _| sector * SECTOR < len.max(self.durable_len));
    }

    fn resize(&mut self, len: usize, cause: Cause) {
        let from = self.current.len();
        match self.lengths.last_mut() {
            // Consecutive appends are merged into one length change.
            Some(last) if last.cause == Cause::Write && cause == Cause::Write => last.to = len,
            _ => self.lengths.push(LengthChange { from, to: len, cause }),
        }
        self.current.resize(len, 0);
    }

    /// Saves the content of a sector before it changes.
    fn touch(&mut self, sector: usize) {
        match self.pending.entry(sector) {
            Entry::Vacant(entry) => {
                let synced = &self.current[..self.current.len().min(self.durable_len)];
                let durable = Box::new(padded(synced, sector));
                entry.insert(Pending { durable, intermediate: Vec::new(), abandoned: false });
            }
            Entry::Occupied(entry) => {
                let (pending, content) = (entry.into_mut(), padded(&self.current, sector));
                if !pending.abandoned && pending.intermediate.last() != Some(&content) {
                    pending.intermediate.push(content);
                }
                pending.abandoned = false;
            }
        }
    }

    pub(super) fn sync(&mut self) {
        self.pending.retain(|_, pending| pending.abandoned);
        self.durable_len = self.current.len();
        self.lengths.clear();
    }

    /// Records a failed sync. The unsynced sectors never become durable unless they are written again.
    pub(super) fn abandon(&mut self) {
        for pending in self.pending.values_mut() {
            pending.abandoned = true;
            pending.intermediate.clear();
        }
    }

    /// The content that the file would have if all unsynced data were lost.
    pub(super) fn durable(&self) -> Vec<u8> {
        let mut bytes = self.current.clone();
        bytes.resize(self.durable_len, 0);
        for (sector, pending) in &self.pending {
            restore(&mut bytes, *sector, &pending.durable);
        }
        bytes
    }

    /// Returns the first offset, within the file's first `bytes` bytes, whose data a power loss could change or remove.
    pub(super) fn at_risk(&self, bytes: usize) -> Option<usize> {
        let bytes = bytes.min(self.current.len());
        let differs = |(sector, pending): (&usize, &Pending)| {
            let start = sector * SECTOR;
            let current = self.current.get(start..bytes.min(start + SECTOR)).unwrap_or_default();
            let versions = pending.intermediate.iter().chain([&*pending.durable]);
            let changes =
                versions.filter_map(|old| current.iter().zip(old).position(|(a, b)| a != b));
            changes.min().map(|at| start + at)
        };
        let sectors = bytes.div_ceil(SECTOR);
        let pending = self.pending.range(..sectors).find_map(differs);
        // A power loss may restore any length that the file has had since the last sync, so only the shortest one is
        // certain.
        let shortest =
            self.lengths.iter().map(|change| change.to).fold(self.durable_len, usize::min);
        pending.into_iter().chain((shortest < bytes).then_some(shortest)).min()
    }

    /// Applies a power loss. All data that survives is durable afterwards.
    pub(super) fn crash(&mut self, mut survival: Survival<impl FnMut(Decision) -> Draw>) {
        let len = self.surviving_len(&mut survival.draw);
        self.current.resize(len, 0);
        for (sector, pending) in std::mem::take(&mut self.pending) {
            let draw = (survival.draw)(Decision::Sector(sector));
            if pending.abandoned || !draw.chance(survival.per_million) {
                let newest = (0..pending.intermediate.len()).rfind(|&version| {
                    let draw = (survival.draw)(Decision::Intermediate { sector, version });
                    draw.chance(survival.per_million)
                });
                let content = newest.map_or(&*pending.durable, |at| &pending.intermediate[at]);
                restore(&mut self.current, sector, content);
            }
        }
        self.durable_len = len;
        self.lengths.clear();
    }

    /// Chooses the length after a power loss: the durable length, or a length that the file has had since the last
    /// sync.
    fn surviving_len(&self, draw: &mut impl FnMut(Decision) -> Draw) -> usize {
        let changes = self.lengths.len() as u64;
        let survived = draw(Decision::Length(0)).below(changes + 1);
        let survived =
            usize::try_from(survived).expect("the number of length changes fits into usize");
        let Some(change) = survived.checked_sub(1).map(|last| &self.lengths[last]) else {
            return self.durable_len;
        };
        if change.cause == Cause::SetLen || draw(Decision::Length(1)).chance(500_000) {
            return change.to;
        }
        let part = draw(Decision::Length(2)).below((change.to - change.from) as u64);
        let part = usize::try_from(part).expect("a part of a file length fits into usize");
        ((change.from + part) / SECTOR * SECTOR).max(change.from)
    }

    /// Flips a bit, both in the durable content and in the content that readers see.
    pub(super) fn flip_bit(&mut self, bit: u64) {
        let bit = usize::try_from(bit).expect("a simulated file fits into memory");
        let (offset, mask) = (bit / 8, 1u8 << (bit % 8));
        assert!(offset < self.current.len(), "bit {bit} is beyond {} bytes", self.current.len());
        self.current[offset] ^= mask;
        if let Some(pending) = self.pending.get_mut(&(offset / SECTOR)) {
            pending.durable[offset % SECTOR] ^= mask;
            for version in &mut pending.intermediate {
                version[offset % SECTOR] ^= mask;
            }
        }
    }

    /// Copies the durable content of sector `from` over sector `to`. The change is at once visible and durable, and
    /// discards unsynced writes to `to`.
    pub(super) fn misplace(&mut self, from: usize, to: usize) {
        let durable = self.durable();
        let len = durable.len().min(self.current.len());
        let (from_start, to_start) = (from * SECTOR, to * SECTOR);
        assert!(
            from_start.max(to_start) < len,
            "sectors {from} and {to} are not both in {len} bytes"
        );
        let count = SECTOR.min(len - from_start).min(len - to_start);
        self.pending.remove(&to);
        let end = (to_start + SECTOR).min(len);
        self.current[to_start..end].copy_from_slice(&durable[to_start..end]);
        self.current[to_start..to_start + count]
            .copy_from_slice(&durable[from_start..from_start + count]);
    }
}

/// A sector of `bytes`, padded with zeros.
fn padded(bytes: &[u8], sector: usize) -> [u8; SECTOR] {
    let rest = bytes.get(sector * SECTOR..).unwrap_or_default();
    let count = rest.len().min(SECTOR);
    let mut content = [0; SECTOR];
    content[..count].copy_from_slice(&rest[..count]);
    content
}

fn restore(bytes: &mut [u8], sector: usize, content: &[u8; SECTOR]) {
    let start = sector * SECTOR;
    let end = (start + SECTOR).min(bytes.len());
    if start < end {
        bytes[start..end].copy_from_slice(&content[..end - start]);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::random::{Key, Stream, Streams};

    #[derive(Debug, Clone)]
    enum Step {
        Write(usize, Vec<u8>),
        SetLen(usize),
        Sync,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            4 => (0usize..3000, proptest::collection::vec(1u8.., 1..1500))
                .prop_map(|(offset, data)| Step::Write(offset, data)),
            2 => (0usize..4000).prop_map(Step::SetLen),
            1 => Just(Step::Sync),
        ]
    }

    fn write(bytes: &mut Vec<u8>, offset: usize, data: &[u8]) {
        let end = offset + data.len();
        bytes.resize(bytes.len().max(end), 0);
        bytes[offset..end].copy_from_slice(data);
    }

    /// Runs the steps on an image and on two plain vectors, which contain the expected current and durable content.
    fn perform(steps: &[Step]) -> (Image, Vec<u8>, Vec<u8>) {
        let (mut image, mut current, mut durable) = (Image::default(), Vec::new(), Vec::new());
        for step in steps {
            match step {
                Step::Write(offset, data) => {
                    image.write(*offset, data);
                    write(&mut current, *offset, data);
                }
                Step::SetLen(len) => {
                    image.set_len(*len);
                    current.resize(*len, 0);
                }
                Step::Sync => {
                    image.sync();
                    durable.clone_from(&current);
                }
            }
        }
        (image, current, durable)
    }

    /// The file lengths that are valid after a power loss: the last synced length, each length set since then, and any
    /// length that a partial append gives.
    fn legal_lengths(steps: &[Step]) -> Vec<std::ops::RangeInclusive<usize>> {
        let (mut len, mut legal) = (0, vec![0..=0]);
        for step in steps {
            match step {
                Step::Write(offset, data) => {
                    let end = len.max(offset + data.len());
                    legal.push(len..=end);
                    len = end;
                }
                Step::SetLen(to) => {
                    legal.push(*to..=*to);
                    len = *to;
                }
                Step::Sync => legal = vec![len..=len],
            }
        }
        legal
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(200))]

        #[test]
        fn current_and_durable_bytes_are_those_of_plain_vectors(
            steps in proptest::collection::vec(step(), 0..20),
        ) {
            let (image, current, durable) = perform(&steps);
            prop_assert_eq!(image.current(), &current[..]);
            prop_assert_eq!(image.durable(), durable);
        }

        #[test]
        fn a_crash_leaves_each_sector_in_a_version_since_the_last_sync(
            steps in proptest::collection::vec(step(), 0..20),
            seed: u64,
            per_million in 0u32..=1_000_000,
        ) {
            let (mut image, _, _) = perform(&steps);
            let streams = Streams::new(seed);
            let draw = |decision| {
                let key = match decision {
                    Decision::Length(part) => Key::of("length").number(part),
                    Decision::Sector(sector) => Key::of("sector").number(sector as u64),
                    Decision::Intermediate { sector, version } => {
                        Key::of("version").number(sector as u64).number(version as u64)
                    }
                };
                streams.draw(Stream::Disk, key)
            };
            image.crash(Survival { per_million, draw });
            let len = image.len();
            let legal = legal_lengths(&steps);
            prop_assert!(legal.iter().any(|range| range.contains(&len)), "{} of {:?}", len, legal);
            prop_assert_eq!(image.durable(), image.current());
            let synced = steps.iter().rposition(|step| matches!(step, Step::Sync)).unwrap_or(0);
            let mut versions: Vec<Vec<u8>> =
                (synced..=steps.len()).map(|done| perform(&steps[..done]).1).collect();
            versions.iter_mut().for_each(|version| version.resize(len, 0));
            for sector in 0..len.div_ceil(SECTOR) {
                let range = sector * SECTOR..len.min((sector + 1) * SECTOR);
                let found = &image.current()[range.clone()];
                prop_assert!(versions.iter().any(|version| found == &version[range.clone()]));
            }
        }
    }

    #[test]
    fn only_unsynced_bytes_that_changed_are_at_risk() {
        let mut image = Image::default();
        image.write(0, &[1; 1024]);
        assert_eq!(image.at_risk(1024), Some(0));
        image.sync();
        assert_eq!(image.at_risk(usize::MAX), None);
        image.write(512, &[1; 100]);
        image.write(700, &[2; 100]);
        assert_eq!(image.at_risk(700), None);
        assert_eq!(image.at_risk(701), Some(700));
        image.sync();
        image.write(1024, &[3; 8]);
        assert_eq!(image.at_risk(1024), None);
        assert_eq!(image.at_risk(1025), Some(1024));
        image.abandon();
        image.sync();
        assert_eq!(image.at_risk(1032), Some(1024));
    }

    #[test]
    fn data_of_a_failed_sync_stays_readable_but_never_becomes_durable() {
        let mut image = Image::default();
        image.write(0, &[1; 1024]);
        image.sync();
        image.write(0, &[2; 1024]);
        image.abandon();
        image.write(0, &[3; 512]);
        image.sync();
        assert_eq!(image.current()[..512], [3; 512]);
        assert_eq!(image.current()[512..], [2; 512]);
        assert_eq!(image.durable()[..512], [3; 512]);
        assert_eq!(image.durable()[512..], [1; 512]);
    }
}
