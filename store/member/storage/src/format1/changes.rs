//! Writes the changes of one commit to the tables.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use detcd_machine::{MetaKey, Revision};
use redb::{ReadableTable, Table, WriteTransaction};

use super::checksum::Checksum;
use super::database::{ABOUT, HISTORY, LAST_APPLIED, META, PEAK, STORED, SUM};
use super::value_checksum;
use crate::delta::Delta;
use crate::last_applied::LastApplied;

/// Within one transaction, removals share a scan of the table if they are at most this many rows apart.
const GAP_MAX: i64 = 8;

pub(super) fn apply(
    write: &WriteTransaction,
    delta: &Delta,
    last_applied: Option<&LastApplied>,
) -> Result<(), redb::Error> {
    // Keep only one table open at a time. `open_table` can panic on a corrupt file. A second open table would then
    // panic again while it is dropped, and a double panic aborts the process.
    let (mut content, has_sum) = Content::read(&write.open_table(ABOUT)?)?;
    apply_rows(write, delta, &mut content)?;
    apply_meta(write, &delta.meta, &mut content)?;
    let mut about = write.open_table(ABOUT)?;
    content.write(&mut about, has_sum)?;
    if content.stored > content.peak {
        content.peak = content.stored;
        let peak = value_checksum::seal(PEAK.as_bytes(), &content.peak.to_le_bytes());
        about.insert(PEAK, &*peak)?;
    }
    if let Some(last_applied) = last_applied {
        about.insert(
            LAST_APPLIED,
            &*value_checksum::seal(LAST_APPLIED.as_bytes(), &last_applied.encode()),
        )?;
    }
    Ok(())
}

/// Removes rows first and then appends the new ones. New rows always have the highest revisions, so redb can append
/// them without a search.
fn apply_rows(
    write: &WriteTransaction,
    delta: &Delta,
    content: &mut Content,
) -> Result<(), redb::Error> {
    let mut history = write.open_table(HISTORY)?;
    remove_rows(&mut history, &delta.removals(), content)?;
    let mut end = history.upper_bound_mut(Bound::<&[u8; 16]>::Unbounded)?;
    let mut value = Vec::new();
    for (revision, row) in delta.puts() {
        let key = revision.to_bytes();
        value.clear();
        value_checksum::seal_row(&key, row.into(), &mut value);
        end.insert_before(&key, &*value)?;
        content.add(&key, &value);
    }
    end.close()?;
    Ok(())
}

/// Removes the rows at the sorted `revisions`. Removing them one by one would rewrite a page for each row.
fn remove_rows(
    history: &mut Table<'_, &'static [u8; 16], &'static [u8]>,
    revisions: &[Revision],
    content: &mut Content,
) -> Result<(), redb::Error> {
    for run in revisions.chunk_by(are_close) {
        let (first, last) = (run[0].to_bytes(), run[run.len() - 1].to_bytes());
        let mut unwanted = run.iter().copied().peekable();
        history.retain_in::<&[u8; 16], _>(&first..=&last, |key, value| {
            let revision = Revision::from_bytes(*key);
            while unwanted.next_if(|unwanted| *unwanted < revision).is_some() {}
            let is_unwanted = unwanted.next_if_eq(&revision).is_some();
            if is_unwanted {
                content.remove(key, value);
            }
            !is_unwanted
        })?;
    }
    Ok(())
}

/// A revision between the two could hold any number of rows, so it ends the pass.
fn are_close(last: &Revision, next: &Revision) -> bool {
    let skipped_in_transaction =
        if next.main == last.main { next.sub - last.sub } else { next.sub };
    next.main - last.main <= 1 && skipped_in_transaction <= GAP_MAX
}

fn apply_meta(
    write: &WriteTransaction,
    meta: &BTreeMap<MetaKey, Option<Bytes>>,
    content: &mut Content,
) -> Result<(), redb::Error> {
    let mut table = write.open_table(META)?;
    for (key, value) in meta {
        let key = key.encode();
        let Some(value) = value else {
            if let Some(old) = table.remove(&*key)? {
                content.remove(&key, old.value());
            }
            continue;
        };
        let value = value_checksum::seal(&key, value);
        if let Some(old) = table.insert(&*key, &*value)? {
            content.remove(&key, old.value());
        }
        content.add(&key, &value);
    }
    Ok(())
}

/// Totals over all stored keys and values. Each change updates them.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Content {
    /// Total size of keys and values in bytes.
    stored: u64,
    peak: u64,
    sum: Checksum,
}

impl Content {
    /// Reads the totals of the last commit, and whether the file has a checksum.
    fn read(about: &Table<'_, &str, &[u8]>) -> Result<(Self, bool), redb::Error> {
        let number = |name: &str| -> Result<Option<[u8; 8]>, redb::Error> {
            let Some(value) = about.get(name)? else { return Ok(None) };
            let bytes = value_checksum::unseal(name.as_bytes(), value.value());
            let bytes = bytes.and_then(|bytes| bytes.try_into().ok());
            bytes
                .map(Some)
                .ok_or_else(|| redb::Error::Corrupted(format!("the {name} is not a number")))
        };
        let stored = number(STORED)?.map(u64::from_le_bytes);
        let stored =
            stored.ok_or_else(|| redb::Error::Corrupted("no count of stored bytes".to_owned()))?;
        let sum = number(SUM)?.map(Checksum::from_bytes);
        let peak = number(PEAK)?.map_or(0, u64::from_le_bytes);
        Ok((Self { stored, peak, sum: sum.unwrap_or_default() }, sum.is_some()))
    }

    pub(super) fn write(
        self,
        about: &mut Table<'_, &str, &[u8]>,
        has_sum: bool,
    ) -> Result<(), redb::Error> {
        about.insert(
            STORED,
            &*value_checksum::seal(STORED.as_bytes(), &self.stored.to_le_bytes()),
        )?;
        if has_sum {
            about.insert(SUM, &*value_checksum::seal(SUM.as_bytes(), &self.sum.to_bytes()))?;
        }
        Ok(())
    }

    fn add(&mut self, key: &[u8], sealed: &[u8]) {
        self.stored += (key.len() + sealed.len()) as u64;
        self.sum.add(Checksum::of(sealed));
    }

    fn remove(&mut self, key: &[u8], sealed: &[u8]) {
        self.stored = self.stored.saturating_sub((key.len() + sealed.len()) as u64);
        self.sum.remove(Checksum::of(sealed));
    }
}
