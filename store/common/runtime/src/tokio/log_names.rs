//! Maps the names by which a member knows the files of its log to their names in a real directory.
//!
//! Housekeeping empties or deletes files named `*.log`, so data format 3 stores the log without that suffix. A
//! directory may have both forms, because a crash can interrupt the renaming.

use std::{fs, io};

use rustix::fs::AtFlags;

use super::disk::file_names;
use crate::disk::{SEGMENT_SUFFIX, split_segment_name};
use crate::stored_name;

/// A shorter segment has only its header and its checkpoint.
const UNUSED_BYTES_MAX: i64 = 1024;

fn exists(directory: &fs::File, name: &str) -> bool {
    rustix::fs::statat(directory, name, AtFlags::SYMLINK_NOFOLLOW).is_ok()
}

fn with_suffix(name: &str) -> String {
    match split_segment_name(name) {
        Some((stem, rest)) if !rest.starts_with(SEGMENT_SUFFIX) => {
            format!("{stem}{SEGMENT_SUFFIX}{rest}")
        }
        _ => name.to_owned(),
    }
}

/// The name under which the file exists, or is to be created.
pub(super) fn find(directory: &fs::File, name: &str, keeps_suffix: bool) -> String {
    let (long, short) = (name.to_owned(), stored_name(name));
    let (usual, other) = if keeps_suffix { (long, short) } else { (short, long) };
    let is_other = usual != other && !exists(directory, &usual) && exists(directory, &other);
    if is_other { other } else { usual }
}

/// The files as the member knows them, sorted.
pub(super) fn list(directory: &fs::File) -> io::Result<Vec<String>> {
    let mut names: Vec<_> = file_names(directory)?.iter().map(|it| with_suffix(it)).collect();
    names.sort();
    names.dedup();
    Ok(names)
}

pub(super) fn any_has_suffix(directory: &fs::File) -> io::Result<bool> {
    Ok(file_names(directory)?.iter().any(|name| stored_name(name) != *name))
}

/// At every step, the files with the suffix are the newest ones. So an earlier release notices that the start of the
/// log is missing, whereas it could overlook a missing end.
pub(super) fn rename_all(
    directory: &fs::File,
    keeps_suffix: bool,
    sync: impl Fn() -> io::Result<()>,
) -> io::Result<()> {
    let mut names = file_names(directory)?;
    if keeps_suffix {
        names.reverse();
    }
    for from in names {
        let to = if keeps_suffix { with_suffix(&from) } else { stored_name(&from) };
        if to != from && !exists(directory, &to) {
            rustix::fs::renameat(directory, &from, directory, &to)?;
            sync()?;
        }
    }
    Ok(())
}

/// An earlier release sees no log in format 3, and may begin its own before it refuses the database.
pub(super) fn reject_second_log(directory: &fs::File) -> io::Result<()> {
    let names = file_names(directory)?;
    let segments = || names.iter().filter_map(|name| Some((name, split_segment_name(name)?)));
    let newest = segments().filter_map(|(_, (stem, rest))| rest.is_empty().then_some(stem)).max();
    for (name, (stem, rest)) in segments() {
        if rest != SEGMENT_SUFFIX || Some(stem) > newest {
            continue;
        }
        if rustix::fs::statat(directory, name, AtFlags::empty())?.st_size > UNUSED_BYTES_MAX {
            return Err(io::Error::other(format!(
                "it has two logs, {name} and the files wal-* without a suffix: move the one away \
                 that was written earlier"
            )));
        }
        rustix::fs::unlinkat(directory, name, AtFlags::empty())?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Disk as _;
    use crate::tokio::DirectoryDisk;

    fn segment(number: u8) -> String {
        format!("wal-{number:016x}-{:016x}.log", 0)
    }

    #[test]
    fn a_renaming_that_was_interrupted_anywhere_can_go_on_in_both_directions() {
        let path = std::env::temp_dir().join(format!("detcd-names-{}", std::process::id()));
        let names = [segment(1), segment(1) + ".damaged-1", segment(2), segment(3)];
        for (renamed, keeps) in (0..=names.len()).flat_map(|it| [(it, false), (it, true)]) {
            fs::create_dir(&path).unwrap();
            for (at, name) in names.iter().enumerate() {
                let stored = if at < renamed { name.replace(".log", "") } else { name.clone() };
                fs::write(path.join(stored), vec![0; at]).unwrap();
            }
            let disk = DirectoryDisk::open(&path).unwrap();
            assert_eq!(disk.has_log_suffix(), renamed < names.len());
            for _before_and_after in 0..2 {
                assert_eq!(disk.list().unwrap(), names);
                for (len, name) in (0..).zip(&names) {
                    assert_eq!(disk.open(name, true).unwrap().len().unwrap(), len);
                }
                disk.set_log_suffix(keeps).unwrap();
            }
            disk.open(&segment(4), true).unwrap();
            let stored = file_names(&fs::File::open(&path).unwrap()).unwrap();
            assert!(stored.iter().all(|name| name.contains(".log") == keeps), "{stored:?}");
            fs::remove_dir_all(&path).unwrap();
        }
    }

    #[test]
    fn a_second_log_is_removed_only_if_it_was_never_used() {
        let path = std::env::temp_dir().join(format!("detcd-two-logs-{}", std::process::id()));
        DirectoryDisk::open(&path).unwrap().open(&segment(2), true).unwrap();
        for second in [segment(1), segment(2)].map(|name| path.join(name)) {
            fs::write(&second, [1; 4096]).unwrap();
            let refused = DirectoryDisk::open(&path).unwrap_err().to_string();
            assert!(refused.contains("two logs") && second.exists(), "{refused}");
            fs::write(&second, [1; 600]).unwrap();
            assert_eq!(DirectoryDisk::open(&path).unwrap().list().unwrap(), [segment(2)]);
            assert!(!second.exists());
        }
        fs::remove_dir_all(path).unwrap();
    }
}
