//! Keeps the files that a repair has replaced, for an examination. All functions block the thread.

use std::cmp::Reverse;
use std::io;

use detcd_runtime::Disk;
use detcd_storage as storage;
use detcd_wal as wal;

use crate::marker::{Marker, Stage};

/// The limit for the files of all repairs together. It holds a database at the default quota.
pub(crate) const BYTES_MAX: u64 = 2 << 30;
const REPAIRS_MAX: u32 = 3;
/// The repair's number follows. The start of a name stays, because it selects `--wal-dir`.
const SUFFIX: &str = ".damaged-";

pub(crate) fn is_data(name: &str) -> bool {
    wal::is_segment(name) || storage::owns(name)
}

fn number_of(name: &str) -> Option<u32> {
    name.split_once(SUFFIX).filter(|(original, _)| is_data(original))?.1.parse().ok()
}

/// Leaves the directory without a log and a database, and with a marker of [`Stage::Copying`].
pub(crate) fn clear(disk: &dyn Disk, ids: (u64, u64)) -> io::Result<()> {
    let is_copy = Marker::find(disk)?.is_some_and(|marker| marker.stage == Stage::Copying);
    Marker { stage: if is_copy { Stage::Copying } else { Stage::Condemned }, ids }.write(disk)?;
    let names = disk.list()?;
    let number =
        names.iter().filter_map(|name| number_of(name)).max().unwrap_or(0).saturating_add(1);
    for name in names.iter().filter(|name| is_data(name)) {
        if is_copy {
            disk.remove(name)?
        } else {
            let file = format!("{name}{SUFFIX}{number}");
            disk.rename(name, &file)?;
            tracing::info!(file, "set a file aside");
        }
    }
    disk.sync_dir()?;
    Marker { stage: Stage::Copying, ids }.write(disk)
}

/// Keeps the newest files up to `bytes_max`. A log and a manifest come before their segments.
pub(crate) fn trim(disk: &dyn Disk, bytes_max: u64) -> io::Result<()> {
    let numbered =
        disk.list()?.into_iter().filter_map(|name| Some(Reverse((number_of(&name)?, name))));
    let mut files: Vec<_> = numbered.collect();
    files.sort();
    let (mut bytes, mut newest) = (0, None);
    for Reverse((number, name)) in files {
        bytes += disk.open(&name, false)?.len()?;
        if bytes > bytes_max || *newest.get_or_insert(number) - number >= REPAIRS_MAX {
            disk.remove(&name)?;
            tracing::info!(file = name, "removed a file that was set aside");
        }
    }
    disk.sync_dir()
}

#[cfg(test)]
mod tests {
    use detcd_testing::disk::TestDisk;

    use super::*;

    #[test]
    fn the_newest_files_stay_within_both_limits() {
        let (disk, ids) = (TestDisk::new(), (1, 2));
        disk.open("notes.damaged-1", true).unwrap();
        for _ in 0..4 {
            for name in ["state.redb", "state-0000000001.seg"] {
                disk.open(name, true).unwrap().write_at(0, &[1; 10]).unwrap();
            }
            clear(&disk, ids).unwrap();
            disk.remove(&Marker { stage: Stage::Copying, ids }.name()).unwrap();
        }
        trim(&disk, BYTES_MAX).unwrap();
        assert_eq!(disk.list().unwrap().iter().filter_map(|it| number_of(it)).min(), Some(2));
        trim(&disk, 35).unwrap();
        let kept = [
            "notes.damaged-1",
            "state-0000000001.seg.damaged-4",
            "state.redb.damaged-3",
            "state.redb.damaged-4",
        ];
        assert_eq!(disk.list().unwrap(), kept);
    }
}
