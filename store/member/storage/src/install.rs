//! Receives a snapshot from another member and replaces the state with it.

use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{MetaKey, Restorer};
use detcd_runtime::Runtime;
use openraft_rt::Instant;

use super::database::Database;
use super::error::Error;
use super::files::Claim;
use super::history::Appender;
use super::kept_rows;
use super::last_applied::LastApplied;
use super::pinned::ChunkSize;
use super::receive::Reception;
use super::shared::Shared;
use super::view::View;

/// Receives a snapshot into new files.
///
/// The current state does not change before [`finish`](Self::finish). [`Error::Full`] means that the disk has no room
/// for the snapshot. Its files are then removed at once, and the member keeps its state. If the writer is dropped
/// during the transfer, the next snapshot can build on the received rows.
pub struct SnapshotWriter<R: Runtime> {
    shared: Arc<Shared<R>>,
    progress: Progress,
    begin: R::Instant,
}

enum Progress {
    Receiving(Box<Reception>),
    Complete(Box<Received>),
    Interrupted,
}

struct Received {
    root: Claim,
    view: View,
    appender: Appender,
    /// Whether the snapshot builds on the member's own rows. If so, the transfer has already compared them.
    keeps_state: bool,
}

impl<R: Runtime> SnapshotWriter<R> {
    pub(super) fn begin(shared: Arc<Shared<R>>) -> Result<Self, Error> {
        shared.check()?;
        let reception = Box::new(Reception::new(shared.bases.clone(), shared.identity.cluster_id));
        Ok(Self { shared, progress: Progress::Receiving(reception), begin: R::Instant::now() })
    }

    /// Writes the next chunk. Chunks must be written in the order in which the sender read them.
    pub async fn write(&mut self, chunk: Bytes) -> Result<(), Error> {
        let mut reception = self.take_reception()?;
        let writing =
            self.work(move |database| reception.write(database, &chunk).map(|()| reception));
        self.progress = Progress::Receiving(writing.await?);
        Ok(())
    }

    /// Verifies that the snapshot is complete, and makes it durable beside the current state. Damaged data and a full
    /// disk are reported here at the latest.
    pub async fn complete(&mut self) -> Result<(), Error> {
        let (reception, format) = (self.take_reception()?, self.shared.state().status.format);
        let closing = R::Instant::now();
        let finishing = self.work(move |database| {
            let keeps_state = reception.keeps_state();
            let (view, appender) = reception.finish(database)?;
            let root = database.draft(format, &view)?;
            Ok(Box::new(Received { root, view, appender, keeps_state }))
        });
        let received = finishing.await?;
        self.shared.meter.received_syncs.observe(closing.elapsed().as_secs_f64());
        self.shared.meter.received_saves.observe(self.begin.elapsed().as_secs_f64());
        self.progress = Progress::Complete(received);
        Ok(())
    }

    /// The snapshot's last applied entry; `None` until the snapshot is [complete](Self::complete).
    pub fn last_applied(&self) -> Option<&LastApplied> {
        match &self.progress {
            Progress::Complete(received) => received.view.last_applied.as_ref(),
            Progress::Receiving(_) | Progress::Interrupted => None,
        }
    }

    /// The snapshot's revision; `None` until the snapshot is [complete](Self::complete), or if it is undecodable.
    pub fn revision(&self) -> Option<i64> {
        self.revisions().map(|(_, revision)| revision)
    }

    /// Whether a row of this member differs in the complete snapshot, or is missing although it is newer than the
    /// sender's compaction. The comparison ends at a block that cannot be read.
    pub async fn contradicts_own_rows(&self) -> bool {
        let (Progress::Complete(received), Some(compacted), Ok(database)) =
            (&self.progress, self.compact_revision(), self.shared.database())
        else {
            return false;
        };
        if received.keeps_state {
            return self.shared.bases.dropped().is_some_and(|dropped| dropped.main > compacted);
        }
        let (theirs, size) =
            (Arc::clone(&received.view.history), ChunkSize::of(&self.shared.options.sizes));
        let comparing = R::blocking(move || {
            kept_rows::are_contradicted(&database.history(), &theirs, compacted, size)
        });
        comparing.await.unwrap_or(false)
    }

    /// The snapshot's oldest readable revision, under the same conditions as [`Self::revision`].
    pub fn compact_revision(&self) -> Option<i64> {
        self.revisions().map(|(compacted, _)| compacted)
    }

    fn revisions(&self) -> Option<(i64, i64)> {
        let Progress::Complete(received) = &self.progress else { return None };
        let stored = |key| received.view.meta.get(&key).map(|value| (key, value));
        let meta = [MetaKey::Revision, MetaKey::Compacted].into_iter().filter_map(stored);
        let machine = Restorer::new(meta).ok()?.finish().ok()?;
        Some((machine.compact_revision(), machine.revision()))
    }

    #[deprecated(note = "use `last_applied`")]
    pub fn mark(&self) -> Option<&LastApplied> {
        self.last_applied()
    }

    /// Replaces the state with the snapshot, after [completing](Self::complete) it if necessary. Returns the snapshot's
    /// last applied entry.
    ///
    /// The applier must not stage changes during this call.
    ///
    /// After an error other than [`Error::Snapshot`] and [`Error::Full`], a restart may find the old or the new state.
    pub async fn finish(mut self) -> Result<LastApplied, Error> {
        if let Progress::Receiving(_) = self.progress {
            self.complete().await?;
        }
        let Progress::Complete(received) =
            std::mem::replace(&mut self.progress, Progress::Interrupted)
        else {
            return Err(Error::Interrupted);
        };
        let Received { root, view, appender, .. } = *received;
        let last_applied = view.last_applied.clone().ok_or(Error::Empty)?;
        // This lock blocks database commits. It moves into the blocking task, so it stays held even if the caller is
        // cancelled. If it were released early, a commit could go to the old database while that is being replaced.
        let turn = Arc::clone(&self.shared.turn).lock_owned().await;
        self.shared.check()?;
        self.shared.check_not_behind(&last_applied)?;
        let shared = self.shared;
        R::blocking(move || {
            let _turn = turn;
            shared.guard(|| {
                let database = shared.database()?;
                database.install(root, view, appender)?;
                shared.replace(last_applied.clone(), database.status()?);
                Ok(last_applied)
            })
        })
        .await
    }

    /// Discards the snapshot and removes its files.
    pub async fn abort(mut self) -> Result<(), Error> {
        if let Ok(reception) = self.take_reception() {
            reception.discard();
        }
        self.work(Database::remove_unused).await
    }

    fn take_reception(&mut self) -> Result<Box<Reception>, Error> {
        match std::mem::replace(&mut self.progress, Progress::Interrupted) {
            Progress::Receiving(reception) => Ok(reception),
            Progress::Complete(_) | Progress::Interrupted => Err(Error::Interrupted),
        }
    }

    /// Runs blocking work on the new files. If the disk is full, they are removed, because the log needs the space.
    async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Database) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let shared = Arc::clone(&self.shared);
        R::blocking(move || {
            shared.guard(|| {
                let database = shared.database()?;
                let result = work(&database).map_err(Error::in_unused_file);
                if let Err(Error::Full { .. }) = &result {
                    database.remove_unused()?;
                }
                result
            })
        })
        .await
    }
}
