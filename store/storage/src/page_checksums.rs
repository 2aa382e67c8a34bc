//! Detects pages that the disk has lost or changed while the database is open.
//!
//! After a lost write, a page holds valid rows of an earlier commit. redb does not notice this, so a scan would
//! silently skip rows. The checksums are kept only in memory, and take 1 MiB for each GiB of the file.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// redb's page size. redb reads and writes whole pages, except for the file's header, which is not checked.
const PAGE_BYTES: usize = 4096;
/// Marks a page that was neither read nor written since the file was opened.
const UNKNOWN: u32 = 0;

/// The expected CRC of each page. Clones share the CRCs.
#[derive(Debug, Clone, Default)]
pub(super) struct PageChecksums(Arc<Mutex<Vec<u32>>>);

impl PageChecksums {
    pub(super) fn written(&self, offset: u64, data: &[u8]) {
        for (page, crc) in checksums(offset, data) {
            *slot(&mut self.lock(), page) = crc;
        }
    }

    /// Fails if a page differs from its last write. A page that was not written must match its first read. That read
    /// is part of the scan at startup, which verifies the checksum of the whole database.
    pub(super) fn verify(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        for (page, crc) in checksums(offset, data) {
            match slot(&mut self.lock(), page) {
                expected @ &mut UNKNOWN => *expected = crc,
                expected if *expected == crc => {}
                _ => {
                    let text = format!("page {page} has a wrong checksum");
                    return Err(io::Error::new(io::ErrorKind::InvalidData, text));
                }
            }
        }
        Ok(())
    }

    pub(super) fn truncate(&self, file_bytes: u64) {
        self.lock().truncate(page_at(file_bytes));
    }

    fn lock(&self) -> MutexGuard<'_, Vec<u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn checksums(offset: u64, data: &[u8]) -> impl Iterator<Item = (usize, u32)> {
    let crcs = data.chunks_exact(PAGE_BYTES).map(crc32c::crc32c);
    (page_at(offset)..).zip(crcs).filter(|(page, _)| *page > 0)
}

fn page_at(offset: u64) -> usize {
    usize::try_from(offset / PAGE_BYTES as u64).expect("the number of pages fits")
}

fn slot(crcs: &mut Vec<u32>, page: usize) -> &mut u32 {
    if crcs.len() <= page {
        crcs.resize(page + 1, UNKNOWN);
    }
    &mut crcs[page]
}
