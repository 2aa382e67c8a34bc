//! Converts between segments and data format 1, which stores the whole state in the tables of one redb file.
//!
//! - `history`: revision → row.
//! - `meta`: the machine's metadata.
//! - `about`: the header, with the version of the tables, owner, last applied entry, size and checksum.
//!
//! All functions block the thread.

mod changes;
mod checksum;
mod database;
mod file;
mod header;
mod memory_segments;
mod value_checksum;

use std::sync::Arc;

use detcd_machine::{MetaKey, Revision, RowRef};
use detcd_runtime::Disk;
use redb::{ReadableTable, ReadableTableMetadata};

use self::checksum::Checksum;
pub(crate) use self::database::Redb;
use self::database::{HISTORY, META};
use self::header::{Header, open_table};
pub(crate) use self::memory_segments::MemorySegments;
use crate::delta::Delta;
use crate::error::{Error, damaged};
use crate::files::STATE_FILE;
use crate::history::Appender;
use crate::last_applied::Identity;
use crate::pinned::ChunkSize;
use crate::view::{Meta, View};

/// The rows in one commit of an export.
const CHUNK: ChunkSize = ChunkSize { rows: usize::MAX, bytes: 8 << 20 };
/// Appending needs only the last pages.
const EXPORT_CACHE_BYTES: usize = 4 << 20;

/// Verifies the whole file, and copies its rows to durable segments.
pub(crate) fn import(disk: &dyn Disk, redb: &Redb, mut rows: Appender) -> Result<View, Error> {
    let (read, failed) = (redb.begin_read()?, redb.error("read a table"));
    let invalid = |reason: String| damaged(STATE_FILE, &reason);
    let (mut meta, mut sum) = (Meta::default(), Checksum::default());
    for entry in open_table(redb, &read, META)?.iter().map_err(&failed)? {
        let (key, stored) = entry.map_err(&failed)?;
        let value = unseal(key.value(), stored.value(), &mut sum)?;
        let key = MetaKey::decode(key.value());
        meta.set(
            key.map_err(|it| invalid(format!("a metadata key is invalid: {it}")))?,
            Some(value),
        );
    }
    let table = open_table(redb, &read, HISTORY)?;
    for entry in table.iter().map_err(&failed)? {
        let (key, stored) = entry.map_err(&failed)?;
        let row = RowRef::decode(unseal(key.value(), stored.value(), &mut sum)?);
        let row = row.map_err(|error| invalid(format!("a row is invalid: {error}")))?;
        rows.row(disk, Revision::from_bytes(*key.value()), row)?;
    }
    rows.sync(disk)?;

    let header = Header::open(redb, &read)?;
    // The next commit would fail without the size.
    header.stored()?;
    let is_complete = table.len().map_err(&failed)? == rows.history.sum(|it| it.totals.rows);
    if !is_complete || header.sum()?.is_some_and(|expected| expected != sum) {
        return Err(invalid("the content does not match the checksum of the last commit".into()));
    }
    let (last_applied, received) = (header.last_applied()?, header.received()?);
    Ok(View { history: Arc::new(rows.history), meta, last_applied, received })
}

fn unseal<'a>(key: &[u8], stored: &'a [u8], sum: &mut Checksum) -> Result<&'a [u8], Error> {
    sum.add(Checksum::of(stored));
    value_checksum::unseal(key, stored)
        .ok_or_else(|| damaged(STATE_FILE, "a value has a wrong checksum"))
}

/// Writes the state to the durable file `name`.
pub(crate) fn export(
    disk: &dyn Disk,
    name: &str,
    owner: Identity,
    view: &View,
) -> Result<(), Error> {
    let redb = Redb::create(disk, name, EXPORT_CACHE_BYTES)?;
    redb.initialize(owner, view.received)?;
    let meta = view.meta.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
    let mut delta = Delta { rows: Vec::new(), meta: meta.collect() };
    let mut next = Some(Revision::default());
    while let Some(from) = next {
        let take = |revision, row: RowRef<'_>| delta.rows.push((revision, Some(row.to_row())));
        next = view.history.chunk(from, CHUNK, take)?;
        redb.commit(&std::mem::take(&mut delta), view.last_applied.as_ref())?;
    }
    redb.close()
}
