//! Computes the rows of a history from its commands.

use std::collections::BTreeMap;

use detcd_machine::{Change, Machine, Revision, Row, Rows};
use detcd_node::observer::Observation;
use detcd_node::raft::codec::decode_command;
use sim::cluster::Record;

/// Includes the compacted rows.
#[derive(Default)]
pub(super) struct AllRows(pub(super) BTreeMap<Revision, Row>);

impl Rows for AllRows {
    fn row(&self, revision: Revision) -> Option<Row> {
        self.0.get(&revision).cloned()
    }
}

#[derive(Default)]
pub(super) struct Replayed {
    pub(super) machine: Machine,
    pub(super) rows: AllRows,
}

impl Replayed {
    pub(super) fn of(log: &[Record]) -> Self {
        let mut state = Self::default();
        for record in log {
            let Observation::Applied { command, .. } = &record.observation else { continue };
            let Ok((by, command)) = decode_command(command.clone()) else { continue };
            for change in state.machine.apply(&by, &command, &state.rows).changes {
                if let Change::Put { revision, row } = change {
                    state.rows.0.insert(revision, row);
                }
            }
        }
        state
    }
}
