//! Stores the rows and metadata of a machine in their encoded form.

pub(crate) mod language;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{
    Applied, Change, Chunk, Command, ComparedValues, KeyValue, Machine, MetaKey, Range,
    RangeOutcome, RangeReader, Rejection, Requester, Restorer, Revision, Row, RowRef, Rows,
};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Store {
    rows: BTreeMap<[u8; 16], Bytes>,
    meta: BTreeMap<Vec<u8>, Bytes>,
}

/// Gives the machine only the rows that it has requested, and panics if it reads any other row.
struct Named<'a> {
    store: &'a Store,
    names: BTreeSet<Revision>,
    compared: Option<ComparedValues>,
}

impl Rows for Named<'_> {
    fn row(&self, revision: Revision) -> Option<Row> {
        assert!(self.names.contains(&revision), "{revision:?} was not named as needed");
        let row = self.store.row(revision)?;
        Some(self.compared.as_ref().and_then(|it| it.substitute(&row)).unwrap_or(row))
    }
}

impl Rows for Store {
    fn row(&self, revision: Revision) -> Option<Row> {
        let bytes = self.rows.get(&revision.to_bytes())?;
        Some(Row::decode(bytes).expect("stored rows can be decoded"))
    }
}

impl Store {
    pub(crate) fn keep(&mut self, changes: &[Change]) {
        for change in changes {
            match change {
                Change::Put { revision, row } => {
                    let replaced = self.rows.insert(revision.to_bytes(), row.encode().into());
                    assert_eq!(replaced, None, "two rows at {revision:?}");
                }
                Change::Remove { revision } => {
                    let removed = self.rows.remove(&revision.to_bytes());
                    assert!(removed.is_some(), "no row to remove at {revision:?}");
                }
                Change::SetMeta { key, value } => {
                    self.meta.insert(key.encode(), value.clone());
                }
                Change::RemoveMeta { key } => {
                    let removed = self.meta.remove(&key.encode());
                    assert!(removed.is_some(), "no value to remove at {key:?}");
                }
            }
        }
    }

    pub(crate) fn value(&self, revision: Revision) -> Arc<KeyValue> {
        match self.row(revision) {
            Some(Row::Value(kv)) => kv,
            other => panic!("no value at {revision:?}: {other:?}"),
        }
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = (Revision, Row)> {
        self.rows.iter().map(|(revision, bytes)| {
            (
                Revision::from_bytes(*revision),
                Row::decode(bytes).expect("freshly encoded bytes decode"),
            )
        })
    }

    /// Applies the command with the rows that the machine requests, and stores its changes.
    pub(crate) fn apply(&mut self, machine: &mut Machine, command: &Command) -> Applied {
        self.apply_by(machine, &Requester::Anonymous, command)
    }

    /// Like [`Store::apply`], but for the given requester.
    pub(crate) fn apply_by(
        &mut self,
        machine: &mut Machine,
        by: &Requester,
        command: &Command,
    ) -> Applied {
        let names = machine.rows_needed(command);
        assert!(names.is_sorted_by(|a, b| a < b), "{names:?}");
        let compared = if let Command::Txn(txn) = command { ComparedValues::of(txn) } else { None };
        let rows = Named { store: self, names: names.into_iter().collect(), compared };
        let applied = machine.apply(by, command, &rows);
        self.keep(&applied.changes);
        applied
    }

    pub(crate) fn restore(&self) -> Machine {
        let meta = self.meta.iter().map(|(key, value)| {
            (MetaKey::decode(key).expect("freshly encoded bytes decode"), value.clone())
        });
        let mut restorer = Restorer::new(meta).expect("stored metadata is consistent");
        for (revision, bytes) in &self.rows {
            let row = RowRef::decode(bytes).expect("freshly encoded bytes decode");
            restorer.row(Revision::from_bytes(*revision), row).expect("stored rows are valid");
        }
        restorer.finish().expect("stored data can be restored")
    }

    /// Executes one step of a reader. Returns true if the result is complete.
    pub(crate) fn advance(
        &self,
        machine: &Machine,
        reader: &mut RangeReader,
        keys_max: usize,
    ) -> Result<bool, Rejection> {
        match reader.next(machine, keys_max)? {
            Chunk::Rows(revisions) => {
                assert!(revisions.len() <= keys_max, "{} rows of {keys_max}", revisions.len());
                reader.accept(revisions.into_iter().map(|at| self.value(at)).collect());
                Ok(false)
            }
            Chunk::Again => Ok(false),
            Chunk::Done => Ok(true),
        }
    }

    /// Reads a whole range in steps of `keys_max`.
    pub(crate) fn read(
        &self,
        machine: &Machine,
        range: &Range,
        keys_max: usize,
    ) -> Result<RangeOutcome, Rejection> {
        let mut reader = RangeReader::new(machine, range)?;
        while !self.advance(machine, &mut reader, keys_max)? {}
        Ok(reader.finish())
    }
}
