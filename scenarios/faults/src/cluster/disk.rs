//! A data directory in memory.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::{fs, io, iter};

use detcd_node::runtime::{Disk, File};

use crate::lock;

const PAGE_BYTES: usize = 4096;

#[derive(Debug, Default)]
pub(super) struct MemoryDisk(Mutex<BTreeMap<String, Arc<MemoryFile>>>);

#[derive(Debug, Default)]
struct MemoryFile(Mutex<Content>);

/// Files are sparse, because the log and the database reserve space in advance.
#[derive(Debug, Default, Clone)]
struct Content {
    len: u64,
    pages: BTreeMap<u64, Vec<u8>>,
}

impl MemoryDisk {
    pub(super) fn copy(&self) -> Self {
        let copy = |file: &MemoryFile| Arc::new(MemoryFile(lock(&file.0).clone().into()));
        Self(Mutex::new(lock(&self.0).iter().map(|(name, it)| (name.clone(), copy(it))).collect()))
    }
}

impl Disk for MemoryDisk {
    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn File>> {
        let mut files = lock(&self.0);
        if !create && !files.contains_key(name) {
            return Err(io::ErrorKind::NotFound.into());
        }
        Ok(files.entry(name.to_owned()).or_default().clone())
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut files = lock(&self.0);
        let file = files.remove(from).ok_or(io::ErrorKind::NotFound)?;
        files.insert(to.to_owned(), file);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        lock(&self.0).remove(name).map(drop).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(lock(&self.0).keys().cloned().collect())
    }

    fn sync_dir(&self) -> io::Result<()> {
        Ok(())
    }

    fn read_outside(&self, path: &str) -> io::Result<Vec<u8>> {
        fs::read(path)
    }
}

/// Splits an access at page boundaries. Each piece is a page number, a range of that page, and a range of the buffer.
fn pieces(offset: u64, len: usize) -> impl Iterator<Item = (u64, Range<usize>, Range<usize>)> {
    let mut done = 0;
    iter::from_fn(move || {
        let (page, start) = locate(offset + done as u64);
        let count = (PAGE_BYTES - start).min(len - done);
        done += count;
        (count > 0).then_some((page, start..start + count, done - count..done))
    })
}

fn locate(offset: u64) -> (u64, usize) {
    (offset / PAGE_BYTES as u64, (offset % PAGE_BYTES as u64) as usize)
}

impl File for MemoryFile {
    fn len(&self) -> io::Result<u64> {
        Ok(lock(&self.0).len)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let (mut content, (last, end)) = (lock(&self.0), locate(len));
        content.len = len;
        content.pages.split_off(&(last + 1));
        content.pages.entry(last).and_modify(|page| page[end..].fill(0));
        Ok(())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let content = lock(&self.0);
        if offset + buffer.len() as u64 > content.len {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        for (page, in_page, in_buffer) in pieces(offset, buffer.len()) {
            let page = content.pages.get(&page).map_or(&[0; PAGE_BYTES][..], Vec::as_slice);
            buffer[in_buffer].copy_from_slice(&page[in_page]);
        }
        Ok(())
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        let mut content = lock(&self.0);
        content.len = content.len.max(offset + data.len() as u64);
        for (page, in_page, in_data) in pieces(offset, data.len()) {
            let page = content.pages.entry(page).or_insert_with(|| vec![0; PAGE_BYTES]);
            page[in_page].copy_from_slice(&data[in_data]);
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}
