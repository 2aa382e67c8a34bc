//! Keeps the files that a repair has replaced. All functions block the thread.
//!
//! Damaged files have nothing that the cluster lacks, so they stay only while there is room. Diverged files and torn
//! tails may be the last copy of their data, so only the operator removes them.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::io;

use detcd_replica::evidence;
use detcd_runtime::{Disk, stored_name};
use detcd_storage as storage;
use detcd_wal as wal;

use crate::marker::{Marker, Stage};

/// The limit for the files of all repairs together. It holds a database at the default quota.
pub(crate) const BYTES_MAX: u64 = 2 << 30;
const REPAIRS_MAX: u32 = 3;
/// The repair's number follows. The start of a name stays, because it selects `--wal-dir`.
const DAMAGED: &str = ".damaged-";
const DIVERGED: &str = ".diverged-";
const BROKEN_TAIL: &str = "wal-torn-tail.broken-";

pub(crate) fn is_data(name: &str) -> bool {
    wal::is_segment(name) || storage::owns(name)
}

fn number_of(name: &str, suffix: &str) -> Option<u32> {
    name.split_once(suffix).filter(|(original, _)| is_data(original))?.1.parse().ok()
}

/// The damaged files that were set aside.
pub(crate) fn damaged(disk: &dyn Disk) -> io::Result<Vec<String>> {
    Ok(disk.list()?.into_iter().filter(|name| number_of(name, DAMAGED).is_some()).collect())
}

/// Whether another set of diverged files may be kept. A member that keeps diverging needs its operator.
pub(crate) fn has_room_for_diverged(disk: &dyn Disk) -> io::Result<bool> {
    let sets: BTreeSet<_> = disk.list()?.iter().filter_map(|it| number_of(it, DIVERGED)).collect();
    Ok(sets.len() < REPAIRS_MAX as usize)
}

/// Renames the file that keeps the member in doubt, and returns the new name.
pub(crate) fn torn_tail(disk: &dyn Disk) -> io::Result<String> {
    let names = disk.list()?;
    let numbers = names.iter().filter_map(|it| it.strip_prefix(BROKEN_TAIL)?.parse::<u32>().ok());
    let file = format!("{BROKEN_TAIL}{}", u64::from(numbers.max().unwrap_or(0)) + 1);
    disk.rename(wal::TORN_TAIL, &file)?;
    disk.sync_dir().map(|()| file)
}

/// Leaves the directory without a log and a database, and with the marks of a copy.
pub(crate) fn clear(disk: &dyn Disk, ids: (u64, u64)) -> io::Result<()> {
    let is_copy = Marker::find(disk)?.is_some_and(|marker| marker.stage == Stage::Copying);
    Marker { stage: if is_copy { Stage::Copying } else { Stage::Condemned }, ids }.write(disk)?;
    let names = disk.list()?;
    let suffix = if evidence::has_disputes(&names) { DIVERGED } else { DAMAGED };
    let numbers = names.iter().filter_map(|name| number_of(name, suffix));
    let number = numbers.max().unwrap_or(0).saturating_add(1);
    for name in &names {
        if name == wal::TORN_TAIL {
            torn_tail(disk)?;
        } else if is_copy && is_data(name) {
            disk.remove(name)?
        } else if is_data(name) {
            let file = format!("{name}{suffix}{number}");
            disk.rename(name, &file)?;
            tracing::info!(file = stored_name(&file), "set a file aside");
        }
    }
    disk.sync_dir()?;
    evidence::begin_copy(disk)?;
    Marker { stage: Stage::Copying, ids }.write(disk)
}

/// Keeps the newest damaged files up to `bytes_max`. A log and a manifest come before their segments.
pub(crate) fn trim(disk: &dyn Disk, bytes_max: u64) -> io::Result<()> {
    let numbered = disk
        .list()?
        .into_iter()
        .filter_map(|name| Some(Reverse((number_of(&name, DAMAGED)?, name))));
    let mut files: Vec<_> = numbered.collect();
    files.sort();
    let (mut bytes, mut newest) = (0, None);
    for Reverse((number, name)) in files {
        bytes += disk.open(&name, false)?.len()?;
        if bytes > bytes_max || *newest.get_or_insert(number) - number >= REPAIRS_MAX {
            disk.remove(&name)?;
            tracing::info!(file = stored_name(&name), "removed a file that was set aside");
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
        assert_eq!(
            disk.list().unwrap().iter().filter_map(|it| number_of(it, DAMAGED)).min(),
            Some(2)
        );
        trim(&disk, 35).unwrap();
        let kept = [
            "notes.damaged-1",
            "state-0000000001.seg.damaged-4",
            "state.redb.damaged-3",
            "state.redb.damaged-4",
            "unconfirmed-copy",
        ];
        assert_eq!(disk.list().unwrap(), kept);
    }

    #[test]
    fn no_torn_tail_replaces_an_earlier_one() {
        let disk = TestDisk::new();
        disk.put(wal::TORN_TAIL, b"first");
        torn_tail(&disk).unwrap();
        disk.put(wal::TORN_TAIL, b"second");
        clear(&disk, (1, 2)).unwrap();
        trim(&disk, 0).unwrap();
        assert_eq!(disk.bytes("wal-torn-tail.broken-1"), b"first");
        assert_eq!(disk.bytes("wal-torn-tail.broken-2"), b"second");
    }

    #[test]
    fn disputed_files_are_never_removed_and_limit_the_repairs() {
        let (disk, ids) = (TestDisk::new(), (1, 2));
        for _ in 0..REPAIRS_MAX {
            assert!(has_room_for_diverged(&disk).unwrap());
            for name in ["state.redb", "dispute-3-0"] {
                disk.open(name, true).unwrap().write_at(0, &[1; 10]).unwrap();
            }
            clear(&disk, ids).unwrap();
            disk.remove(&Marker { stage: Stage::Copying, ids }.name()).unwrap();
        }
        trim(&disk, 0).unwrap();
        assert!(damaged(&disk).unwrap().is_empty() && !has_room_for_diverged(&disk).unwrap());
        let kept = [1, 2, 3].map(|number| format!("state.redb.diverged-{number}"));
        assert_eq!(disk.list().unwrap(), [&kept[..], &["unconfirmed-copy".into()]].concat());
    }
}
