//! Damages the files in a data directory of detcd.

use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use jepsen_like::dice::Dice;

const LOG_HEADER_BYTES: usize = 512;
const FRAME_HEADER_BYTES: usize = 20;

/// A byte of an open file. The member may rename or remove the file meanwhile.
#[derive(Debug)]
pub(crate) struct Spot {
    file: File,
    offset: u64,
}

impl Spot {
    pub(crate) fn flip(&self) -> io::Result<()> {
        let mut byte = [0];
        self.file.read_exact_at(&mut byte, self.offset)?;
        self.file.write_all_at(&[!byte[0]], self.offset)
    }
}

/// Finds `mark` in the database's segments. Two segments have it while the member copies one of them.
pub(crate) fn in_segments(data: &Path, mark: &[u8]) -> io::Result<Vec<Spot>> {
    let mut spots = Vec::new();
    for path in files(data, "state-", ".seg")? {
        let (file, bytes) = match open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            opened => opened?,
        };
        let offset = bytes.windows(mark.len()).position(|it| it[0] == mark[0] && it == mark);
        spots.extend(offset.map(|offset| Spot { file, offset: offset as u64 }));
    }
    Ok(spots)
}

/// Draws a synced byte of a stopped member's log.
pub(crate) fn in_log(data: &Path, dice: &mut Dice) -> io::Result<Spot> {
    let is_segment = |path: &PathBuf| path.extension().is_none_or(|it| it == "log");
    let newest = files(data, "wal-0", "")?.into_iter().filter(is_segment).max();
    let (file, bytes) = open(&newest.ok_or_else(|| io::Error::other("the member has no log"))?)?;
    Ok(Spot { file, offset: *dice.pick(&synced_offsets(&bytes)) as u64 })
}

/// The offsets of the header, and of each frame before the last two batches. A kill can tear the last batch, and
/// damage that no intact batch follows looks like a torn write.
fn synced_offsets(log: &[u8]) -> Vec<usize> {
    let number = |at: usize| Some(u32::from_le_bytes(*log.get(at..)?.first_chunk()?) as usize);
    let (mut frames, mut batches) = (Vec::new(), Vec::new());
    let mut at = LOG_HEADER_BYTES;
    while let (Some(length), Some(batch @ 1..)) = (number(at + 8), number(at + 12)) {
        frames.push(at);
        batches.push(batch);
        at += (FRAME_HEADER_BYTES + length).next_multiple_of(8);
    }
    batches.dedup();
    let end = batches.iter().nth_back(1).copied().unwrap_or(0);
    std::iter::once(0).chain(frames.into_iter().filter(|frame| *frame < end)).collect()
}

pub(crate) fn empty(data: &Path) -> io::Result<()> {
    let permissions = fs::metadata(data)?.permissions();
    fs::remove_dir_all(data)?;
    fs::create_dir(data)?;
    fs::set_permissions(data, permissions)
}

pub(crate) fn has_files_set_aside(folder: &Path) -> bool {
    fs::read_dir(folder).into_iter().flatten().flatten().any(|entry| {
        entry.file_name().to_string_lossy().contains("damaged")
            || has_files_set_aside(&entry.path())
    })
}

/// Removes the files of earlier repairs, so that only the next repair can pass [`has_files_set_aside`].
pub(crate) fn remove_files_set_aside(data: &Path) -> io::Result<()> {
    for entry in fs::read_dir(data.join("member"))? {
        let entry = entry?;
        if entry.file_name().to_string_lossy().contains(".damaged-") {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn files(data: &Path, prefix: &str, suffix: &str) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(data.join("member"))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with(prefix) && name.ends_with(suffix) && !name.contains("damaged") {
            paths.push(entry.path());
        }
    }
    Ok(paths)
}

fn open(path: &Path) -> io::Result<(File, Vec<u8>)> {
    let mut file = File::options().read(true).write(true).open(path)?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok((file, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_spares_the_last_two_batches_of_a_log() {
        let mut log = vec![1; LOG_HEADER_BYTES];
        assert_eq!(synced_offsets(&log), [0]);
        for batch in [512_u32, 536, 536, 584, 608, 608] {
            log.extend([7, 7, 1, batch, 2, 9].into_iter().flat_map(u32::to_le_bytes));
        }
        log.resize(4_096, 0);
        assert_eq!(synced_offsets(&log), [0, 512, 536, 560]);
    }
}
