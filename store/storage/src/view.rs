//! A consistent view of a database.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{MetaKey, Revision, Row, RowRef};
use redb::{ReadOnlyTable, ReadTransaction, ReadableTableMetadata, TableError};

use super::checksum::Checksum;
use super::database::{Database, HISTORY, META, damaged};
use super::error::Error;
use super::header::Header;
use super::last_applied::LastApplied;
use super::value_checksum;

/// Maximum number of unwanted rows that a read scans past. For larger gaps, a new lookup is faster.
const GAP_MAX: i64 = 8;

/// A read transaction with open tables. It keeps the database open.
pub(super) struct View {
    history: ReadOnlyTable<&'static [u8; 16], &'static [u8]>,
    meta: ReadOnlyTable<&'static [u8], &'static [u8]>,
    about: Header,
    // This must be the last field, because the tables must be dropped before the database can close.
    database: Arc<Database>,
}

/// A row with its revision, or an error if the row is damaged.
pub(super) type RowResult = Result<(Revision, Row), Error>;

impl View {
    pub(super) fn open(database: &Arc<Database>) -> Result<Self, Error> {
        let read = database.begin_read()?;
        Ok(Self {
            history: open_table(database, &read, HISTORY)?,
            meta: open_table(database, &read, META)?,
            about: Header::open(database, &read)?,
            database: Arc::clone(database),
        })
    }

    /// The last applied entry and the membership; `None` if no entry was ever applied.
    pub(super) fn last_applied(&self) -> Result<Option<LastApplied>, Error> {
        self.about.last_applied()
    }

    /// If this database was installed from a snapshot, returns the snapshot's last log index.
    pub(super) fn received(&self) -> Result<Option<u64>, Error> {
        self.about.received()
    }

    /// Total size of all stored keys and values in bytes.
    pub(super) fn stored(&self) -> Result<u64, Error> {
        self.about.stored()
    }

    pub(super) fn peak(&self) -> Result<u64, Error> {
        self.about.peak()
    }

    fn visit_one(
        &self,
        revision: Revision,
        take: impl FnOnce(Revision, RowRef<'_>),
    ) -> Result<(), Error> {
        let key = revision.to_bytes();
        let stored = self.history.get(&key).map_err(self.database.error("read a row"))?;
        if let Some(stored) = stored {
            take(revision, self.decode_row(&key, stored.value())?);
        }
        Ok(())
    }

    /// The rows at `revisions`. The result omits rows that do not exist.
    pub(super) fn select(
        &self,
        mut revisions: Vec<Revision>,
    ) -> Result<BTreeMap<Revision, Row>, Error> {
        revisions.sort_unstable();
        let mut found = Vec::with_capacity(revisions.len());
        self.visit(&revisions, |revision, row| found.push((revision, row.to_row())))?;
        Ok(found.into_iter().collect())
    }

    /// Passes the rows at the sorted `revisions` to `take`, in the same order. Omits rows that do not exist.
    pub(super) fn visit(
        &self,
        revisions: &[Revision],
        mut take: impl FnMut(Revision, RowRef<'_>),
    ) -> Result<(), Error> {
        for run in revisions.chunk_by(|last, next| next.main - last.main <= GAP_MAX) {
            let mut wanted = run.iter().copied().peekable();
            if let [first, .., last] = run {
                let mut skipped = 0;
                let pick = |revision, row: RowRef<'_>, _: &[u8]| {
                    while wanted.next_if(|wanted| *wanted < revision).is_some() {}
                    wanted.next_if_eq(&revision).map(|_| take(revision, row))
                };
                for row in self.map_rows(Bound::Included(*first), Bound::Included(*last), pick)? {
                    if row?.is_some() {
                        skipped = 0;
                        continue;
                    }
                    skipped += 1;
                    // One transaction can write many rows, so even nearby revisions may be far apart in the table. In
                    // that case, stop scanning and look up the remaining revisions one by one.
                    if skipped > GAP_MAX {
                        break;
                    }
                }
            }
            for revision in wanted {
                self.visit_one(revision, &mut take)?;
            }
        }
        Ok(())
    }

    /// Rows in revision order.
    pub(super) fn rows(
        &self,
        from: Bound<Revision>,
        to: Bound<Revision>,
    ) -> Result<impl Iterator<Item = RowResult> + '_, Error> {
        self.map_rows(from, to, |revision, row, _| (revision, row.to_row()))
    }

    /// Rows in revision order, each with its contribution to the checksum of the whole state.
    pub(super) fn rows_summed(
        &self,
        from: Bound<Revision>,
        to: Bound<Revision>,
    ) -> Result<impl Iterator<Item = Result<(Revision, Row, Checksum), Error>> + '_, Error> {
        let row = |revision, row: RowRef<'_>, stored: &[u8]| {
            (revision, row.to_row(), Checksum::of(stored))
        };
        self.map_rows(from, to, row)
    }

    /// The result of `map` for each row, in revision order. The last argument of `map` contains the stored bytes.
    pub(super) fn map_rows<'a, T>(
        &'a self,
        from: Bound<Revision>,
        to: Bound<Revision>,
        mut map: impl FnMut(Revision, RowRef<'_>, &[u8]) -> T + 'a,
    ) -> Result<impl Iterator<Item = Result<T, Error>> + 'a, Error> {
        let (from, to) = (from.map(Revision::to_bytes), to.map(Revision::to_bytes));
        let range = self
            .history
            .range::<&[u8; 16]>((from.as_ref(), to.as_ref()))
            .map_err(self.database.error("scan rows"))?;
        Ok(range.map(move |entry| {
            let (key, stored) = entry.map_err(self.database.error("scan rows"))?;
            let row = self.decode_row(key.value(), stored.value())?;
            Ok(map(Revision::from_bytes(*key.value()), row, stored.value()))
        }))
    }

    /// Metadata in the order of its encoded keys.
    pub(super) fn meta(
        &self,
    ) -> Result<impl Iterator<Item = Result<(MetaKey, Bytes), Error>> + '_, Error> {
        let range =
            self.meta.range::<&[u8]>(..).map_err(self.database.error("scan metadata values"))?;
        Ok(range.map(|entry| {
            let (key, stored) = entry.map_err(self.database.error("scan metadata values"))?;
            let value = value_checksum::unseal(key.value(), stored.value());
            let value =
                value.ok_or_else(|| self.damaged("a metadata value has a wrong checksum"))?;
            let key = MetaKey::decode(key.value()).map_err(|error| {
                self.damaged(&format!("a metadata key cannot be decoded: {error}"))
            })?;
            Ok((key, Bytes::copy_from_slice(value)))
        }))
    }

    pub(super) fn count_rows(&self) -> Result<u64, Error> {
        self.history.len().map_err(self.database.error("count rows"))
    }

    /// Fails if `found` differs from the row count of the history table.
    pub(super) fn verify_count(&self, found: u64) -> Result<(), Error> {
        let expected = self.count_rows()?;
        if found != expected {
            return Err(self.damaged(&format!("found {found} rows, expected {expected}")));
        }
        Ok(())
    }

    /// The contribution of a metadata value to the checksum of the whole state.
    pub(super) fn sum_of_meta(key: &MetaKey, value: &[u8]) -> Checksum {
        Checksum::of(&value_checksum::seal(&key.encode(), value))
    }

    /// Compares the sum over all values with the stored checksum. Fails if a value is missing or outdated.
    pub(super) fn verify_sum(&self, found: Checksum) -> Result<(), Error> {
        match self.about.sum()? {
            Some(expected) if found != expected => {
                Err(self.damaged("the content does not match the checksum of the last commit"))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn decode_row<'a>(&self, key: &[u8; 16], stored: &'a [u8]) -> Result<RowRef<'a>, Error> {
        let broken = |what: &str| {
            let Revision { main, sub } = Revision::from_bytes(*key);
            self.damaged(&format!("the row at revision {main}.{sub} {what}"))
        };
        let payload =
            value_checksum::unseal(key, stored).ok_or_else(|| broken("has a wrong checksum"))?;
        RowRef::decode(payload).map_err(|error| broken(&format!("does not decode: {error}")))
    }

    pub(super) fn damaged(&self, reason: &str) -> Error {
        damaged(self.database.name(), reason)
    }
}

pub(super) fn open_table<K: redb::Key + 'static, V: redb::Value + 'static>(
    database: &Database,
    read: &ReadTransaction,
    table: redb::TableDefinition<'_, K, V>,
) -> Result<ReadOnlyTable<K, V>, Error> {
    read.open_table(table).map_err(|error| match error {
        TableError::Storage(_) => database.error("open a table")(error),
        error => damaged(database.name(), &error.to_string()),
    })
}
