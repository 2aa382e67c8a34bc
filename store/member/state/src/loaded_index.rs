//! Keeps the key index in memory while its database is closed and opened again.

use std::sync::Arc;

use detcd_machine::Machine;
use detcd_runtime::Runtime;
use detcd_storage::{Error, LastApplied, Storage};

use super::State;

/// The state machine of a closed database.
#[derive(Debug)]
pub struct LoadedIndex {
    machine: Machine,
    last_applied: LastApplied,
}

impl LoadedIndex {
    /// Whether the index is from the database's last commit.
    pub fn fits<R: Runtime>(&self, storage: &Storage<R>) -> bool {
        storage.durable().as_ref() == Some(&self.last_applied)
    }
}

impl<R: Runtime> State<R> {
    /// Commits and closes the database, and leaves this state empty. No other task may use the state, and no
    /// compaction may have been interrupted.
    pub async fn close(&self) -> Result<LoadedIndex, Error> {
        let flushed = self.storage.flush().await;
        self.storage.stop().await;
        let machine = std::mem::take(&mut self.write_core().machine);
        Ok(LoadedIndex { machine, last_applied: flushed? })
    }

    /// Like [`Self::restore`], but reads no keys if `index` is from the database's last commit.
    pub async fn resume(
        storage: Storage<R>,
        index: Option<LoadedIndex>,
    ) -> Result<Arc<Self>, Error> {
        match index.filter(|index| index.fits(&storage)) {
            Some(index) => Ok(Self::new(storage, index.machine)),
            None => Self::restore(storage).await,
        }
    }
}
