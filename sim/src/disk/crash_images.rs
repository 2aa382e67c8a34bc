//! Copies a disk as a power loss would leave it, while its program runs on.
//!
//! A real power loss tests one moment per run, and few moments are critical. So the copies are spread evenly over
//! situations instead of time. A situation is a call together with the kinds of changes that are not durable yet.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::context;
use crate::disk::call::Call;
use crate::disk::fault::Aim;
use crate::disk::fault_sites::Place;
use crate::disk::state::State;
use crate::disk::torn_writes::Image;
use crate::random::{Key, Stream};

/// A disk keeps the images of this many situations.
const IMAGES_MAX: usize = 8;
/// Copies of a larger disk would take most of a run's time.
const DISK_BYTES_MAX: u64 = 4 << 20;
/// From this many unsynced sectors on, a power loss can keep the first and the last, and lose one between them.
const LONG_WRITE_SECTORS: usize = 3;

/// What a power loss after one call would have left.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct CrashImage {
    pub time: Duration,
    /// The call, such as `write of wal-*-*.log`.
    pub after: String,
    pub files: BTreeMap<String, Vec<u8>>,
}

#[derive(Debug, Default)]
pub(super) struct CrashImages {
    pub(super) is_on: bool,
    /// By the random rank of a situation: how often it has occurred, and the image of one random occurrence.
    kept: BTreeMap<u64, (u64, CrashImage)>,
}

impl CrashImages {
    pub(super) fn take(&mut self) -> Vec<CrashImage> {
        std::mem::take(self).kept.into_values().map(|(_, image)| image).collect()
    }
}

impl State {
    /// Call this after each call of the disk.
    pub(super) fn sample_crash(&mut self, place: Place) {
        let is_read = matches!(place.call, Call::Open | Call::List | Call::Length | Call::Read);
        let is_unsound = self.is_damaged
            || self.counters.writes_astray > 0
            || self.faults.sync_lies != Aim::default();
        self.crash_images.is_on &= !is_unsound;
        if is_read || !self.crash_images.is_on || self.used_bytes() > DISK_BYTES_MAX {
            return;
        }
        let (rank, kept) = (self.rank(place), &self.crash_images.kept);
        if kept.keys().nth(IMAGES_MAX - 1).is_some_and(|last| *last < rank) {
            return;
        }
        let count = 1 + kept.get(&rank).map_or(0, |(count, _)| *count);
        let is_chosen = self.draw("crash image", self.counters.operations).below(count) == 0;
        let image = is_chosen.then(|| self.crash_image(place));
        let kept = &mut self.crash_images.kept;
        kept.extend(image.map(|image| (rank, (count, image))));
        kept.entry(rank).and_modify(|(known, _)| *known = count);
        if kept.len() > IMAGES_MAX {
            kept.pop_last();
        }
    }

    /// The same for equal situations. Unsynced names and long writes are rare, so they tend to come first.
    fn rank(&self, place: Place) -> u64 {
        let renamed = self.directory.unsynced_files();
        let unsynced = self.files.iter().filter_map(|(file, stored)| {
            let (has_name, sectors) = (!renamed.contains(file), stored.image.pending_count());
            let is_long = sectors >= LONG_WRITE_SECTORS;
            (!has_name || sectors > 0).then_some((stored.kind, has_name, sectors > 0, is_long))
        });
        let mut key = self.key.text(place.call.name()).text(self.sites.files(place.kind));
        let mut weight = 1;
        for (kind, has_name, has_data, is_long) in BTreeSet::from_iter(unsynced) {
            key = key.text(self.sites.files(kind));
            key = [has_name, has_data, is_long].map(u64::from).into_iter().fold(key, Key::number);
            weight = weight.max(if !has_name || is_long { 3 } else { 1 });
        }
        self.streams.draw(Stream::Disk, key).bits() / weight
    }

    fn crash_image(&self, place: Place) -> CrashImage {
        let key = self.key.text("crash image").number(self.counters.operations);
        let crash = self.crash(key);
        let mut directory = self.directory.clone();
        crash.hit_directory(&mut directory);
        let file = |name: String| {
            let file = directory.get(&name).expect("the name is listed");
            let mut image: Image = self.files[&file].image.clone();
            crash.hit_file(file, &mut image);
            (name, image.into_bytes())
        };
        let files = self.sites.files(place.kind);
        CrashImage {
            time: Duration::from_nanos(context::true_nanos()),
            after: format!("{}{}{files}", place.call, if files.is_empty() { "" } else { " of " }),
            files: directory.names().into_iter().map(file).collect(),
        }
    }
}
