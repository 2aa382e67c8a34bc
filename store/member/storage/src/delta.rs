//! The changes of one commit.

use std::collections::BTreeMap;

use bytes::Bytes;
use detcd_machine::{MetaKey, Revision, Row};

/// The metadata values to write. `None` removes the value.
pub(super) type MetaChanges = BTreeMap<MetaKey, Option<Bytes>>;

/// Only the last change of each item is kept.
#[derive(Debug, Default)]
pub(super) struct Delta {
    /// The rows to write, in revision order. `None` removes the row.
    pub(super) rows: Vec<(Revision, Option<Row>)>,
    pub(super) meta: MetaChanges,
}

impl Delta {
    pub(super) fn removals(&self) -> Vec<Revision> {
        self.rows.iter().filter(|(_, row)| row.is_none()).map(|(revision, _)| *revision).collect()
    }

    pub(super) fn puts(&self) -> impl Iterator<Item = (Revision, &Row)> {
        self.rows.iter().filter_map(|(revision, row)| Some((*revision, row.as_ref()?)))
    }
}
