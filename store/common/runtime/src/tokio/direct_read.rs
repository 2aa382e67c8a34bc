//! Reads a file past the page cache.

use std::os::fd::AsRawFd as _;
use std::os::unix::fs::FileExt as _;
use std::{fs, io};

use rustix::fs::{Advice, Mode, OFlags};

/// `O_DIRECT` needs the offset, the length and the memory aligned to the device's logical block size.
const ALIGN: usize = 4096;
const PAGE_MAX: u64 = 64 << 10;

pub(super) fn read_at(file: &fs::File, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
    // `O_DIRECT` on the shared descriptor would affect all other calls.
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    let flags = OFlags::RDONLY | OFlags::DIRECT | OFlags::CLOEXEC;
    if let Ok(direct) = rustix::fs::open(path, flags, Mode::empty()) {
        match read_aligned(&direct.into(), offset, buffer) {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {}
            result => return result,
        }
    }
    // Without direct reads, the kernel can still drop the pages that no program has mapped. It keeps a partial page.
    let start = offset - offset % PAGE_MAX;
    let end = (offset + buffer.len() as u64).next_multiple_of(PAGE_MAX);
    _ = rustix::fs::fadvise(file, start, (end - start).try_into().ok(), Advice::DontNeed);
    file.read_exact_at(buffer, offset)
}

fn read_aligned(file: &fs::File, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
    let lead = offset as usize % ALIGN;
    let (start, wanted) = (offset - lead as u64, lead + buffer.len());
    let mut memory = vec![0; wanted.next_multiple_of(ALIGN) + ALIGN];
    let padding = memory.as_ptr().align_offset(ALIGN);
    let blocks = &mut memory[padding..][..wanted.next_multiple_of(ALIGN)];
    let mut filled = 0;
    while filled < wanted {
        match file.read_at(&mut blocks[filled..], start + filled as u64)? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            read => filled += read,
        }
    }
    buffer.copy_from_slice(&blocks[lead..wanted]);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_range_reads_as_through_the_cache() {
        let path = std::env::temp_dir().join(format!("detcd-direct-{}", std::process::id()));
        let content: Vec<u8> = (0..3 * ALIGN + 7).map(|at| (at % 251) as u8).collect();
        fs::write(&path, &content).unwrap();
        let file = fs::File::open(&path).unwrap();
        fs::remove_file(path).unwrap();
        let edges =
            [0, 1, ALIGN - 1, ALIGN, ALIGN + 1, 3 * ALIGN, content.len(), content.len() + 1];
        for (start, end) in edges.iter().flat_map(|start| edges.map(|end| (*start, end))) {
            if start < end {
                let mut buffer = vec![0; end - start];
                let read = read_at(&file, start as u64, &mut buffer).map_err(|it| it.kind());
                let expected = content.get(start..end).ok_or(io::ErrorKind::UnexpectedEof);
                assert_eq!(read.map(|()| &buffer[..]), expected, "{start}..{end}");
            }
        }
    }
}
