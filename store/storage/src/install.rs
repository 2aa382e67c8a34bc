//! Receives a snapshot from another member and replaces the state with it.

use std::io::ErrorKind;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{MetaKey, Revision, Row};
use detcd_runtime::Runtime;
use openraft_rt::Instant;

use super::database::{Database, io_error};
use super::delta::Delta;
use super::error::{Error, SnapshotError};
use super::last_applied::LastApplied;
use super::open::{self, new_name};
use super::page_checksums::PageChecksums;
use super::shared::Shared;
use super::snapshot_format::{self, Decoder, Frame};
use super::value_checksum;

/// Receives a snapshot into a separate database.
///
/// The current state does not change before [`finish`](Self::finish). [`Error::Full`] means that the disk has no room
/// for the snapshot. The snapshot's file is then removed at once, and the member keeps its state. The file of a refused
/// or unfinished snapshot stays until the next snapshot begins or the member starts again.
pub struct SnapshotWriter<R: Runtime> {
    shared: Arc<Shared<R>>,
    name: String,
    progress: Progress,
    begin: R::Instant,
}

enum Progress {
    Receiving(Target),
    Complete(LastApplied),
    Interrupted,
}

struct Target {
    database: Database,
    decoder: Decoder,
    last_applied: Option<LastApplied>,
    last_row: Option<Revision>,
    unsynced_bytes: usize,
    unsynced_bytes_max: usize,
}

impl<R: Runtime> SnapshotWriter<R> {
    pub(super) async fn begin(shared: Arc<Shared<R>>) -> Result<Self, Error> {
        shared.check()?;
        let name = {
            let mut state = shared.state();
            state.installs += 1;
            let name = new_name(state.installs);
            state.installing.insert(name.clone());
            name
        };
        // Create the writer before its file, so that the writer's `Drop` removes `name` from `installing` if creating
        // the file fails.
        let mut writer =
            Self { shared, name, progress: Progress::Interrupted, begin: R::Instant::now() };
        let target = writer.work(|shared, name| Target::create(shared, name)).await?;
        writer.progress = Progress::Receiving(target);
        Ok(writer)
    }

    /// Writes the next chunk. Chunks must be written in the order in which the sender read them.
    pub async fn write(&mut self, chunk: Bytes) -> Result<(), Error> {
        let mut target = self.take_target()?;
        let target = self
            .work(move |_, _| {
                target.write(&chunk)?;
                Ok(target)
            })
            .await?;
        self.progress = Progress::Receiving(target);
        Ok(())
    }

    /// Verifies that the snapshot is complete, and makes it durable beside the current state. Damaged data and a full
    /// disk are reported here at the latest.
    pub async fn complete(&mut self) -> Result<(), Error> {
        let target = self.take_target()?;
        let closing = R::Instant::now();
        let last_applied = self.work(|_, _| target.close()).await?;
        self.shared.meter.received_syncs.observe(closing.elapsed().as_secs_f64());
        self.shared.meter.received_saves.observe(self.begin.elapsed().as_secs_f64());
        self.progress = Progress::Complete(last_applied);
        Ok(())
    }

    /// The snapshot's last applied entry; `None` until the snapshot is [complete](Self::complete).
    pub fn last_applied(&self) -> Option<&LastApplied> {
        match &self.progress {
            Progress::Complete(last_applied) => Some(last_applied),
            Progress::Receiving(_) | Progress::Interrupted => None,
        }
    }

    /// The earlier name of [`last_applied`](Self::last_applied).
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
        let Progress::Complete(last_applied) =
            std::mem::replace(&mut self.progress, Progress::Interrupted)
        else {
            return Err(Error::Interrupted);
        };
        // This lock blocks database commits. It moves into the blocking task, so it stays held even if the caller is
        // cancelled. If it were released early, a commit could go to the old database while that is being replaced.
        let turn = Arc::clone(&self.shared.turn).lock_owned().await;
        self.shared.check()?;
        self.shared.check_not_behind(&last_applied)?;
        let (shared, name) = (Arc::clone(&self.shared), self.name.clone());
        R::blocking(move || {
            let _turn = turn;
            shared.guard(|| swap(&shared, &name, last_applied))
        })
        .await
    }

    /// Discards the snapshot and removes its file.
    pub async fn abort(mut self) -> Result<(), Error> {
        let progress = std::mem::replace(&mut self.progress, Progress::Interrupted);
        self.work(|shared, name| {
            drop(progress);
            shared.disk.remove(name).map_err(io_error(name, "remove the file"))
        })
        .await
    }

    fn take_target(&mut self) -> Result<Target, Error> {
        match std::mem::replace(&mut self.progress, Progress::Interrupted) {
            Progress::Receiving(target) => Ok(target),
            Progress::Complete(_) | Progress::Interrupted => Err(Error::Interrupted),
        }
    }

    /// Runs blocking work on the file. If the disk is full, the file is removed, because the log needs the space.
    async fn work<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Shared<R>, &str) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.shared.check()?;
        let (shared, name) = (Arc::clone(&self.shared), self.name.clone());
        R::blocking(move || {
            shared.guard(|| {
                let result = work(&shared, &name).map_err(Error::in_unused_file);
                if let Err(Error::Full { .. }) = &result
                    && let Err(error) = shared.disk.remove(&name)
                    && error.kind() != ErrorKind::NotFound
                {
                    return Err(io_error(&name, "remove the file")(error));
                }
                result
            })
        })
        .await
    }
}

impl<R: Runtime> Drop for SnapshotWriter<R> {
    fn drop(&mut self) {
        self.shared.state().installing.remove(&self.name);
    }
}

/// Replaces the state's file with the snapshot and opens it. These steps cannot be cancelled.
fn swap<R: Runtime>(
    shared: &Shared<R>,
    name: &str,
    last_applied: LastApplied,
) -> Result<LastApplied, Error> {
    let disk = &*shared.disk;
    open::publish(disk, name)?;
    let cache = shared.options.sizes.page_cache_bytes;
    let (database, size, found) =
        open::open_existing(disk, shared.identity, cache, PageChecksums::default())?;
    assert_eq!(
        found.as_ref(),
        Some(&last_applied),
        "the snapshot keeps its last applied entry when reopened"
    );
    // If readers still use the old database, the last of them closes it.
    drop(shared.replace(database, last_applied.clone(), size));
    Ok(last_applied)
}

impl Target {
    fn create<R: Runtime>(shared: &Shared<R>, name: &str) -> Result<Self, Error> {
        let disk = &*shared.disk;
        open::remove_abandoned(shared)?;
        let database = Database::create(disk, name, shared.options.sizes.page_cache_bytes)?;
        database.initialize(shared.identity)?;
        let decoder = Decoder::new(shared.identity.cluster_id);
        Ok(Self {
            database,
            decoder,
            last_applied: None,
            last_row: None,
            unsynced_bytes: 0,
            unsynced_bytes_max: shared.options.sizes.unsynced_bytes,
        })
    }

    fn write(&mut self, chunk: &[u8]) -> Result<(), Error> {
        self.decoder.push(chunk);
        let mut delta = Delta::default();
        while let Some(frame) = self.decoder.next()? {
            self.take(&frame, &mut delta)?;
        }
        if delta.rows.is_empty() && delta.meta.is_empty() {
            return Ok(());
        }
        self.database.write(&delta)?;
        self.unsynced_bytes += chunk.len();
        if self.unsynced_bytes >= self.unsynced_bytes_max {
            self.database.sync()?;
            self.unsynced_bytes = 0;
        }
        Ok(())
    }

    /// Decodes one snapshot frame and adds its content to `delta`.
    fn take(&mut self, frame: &Frame, delta: &mut Delta) -> Result<(), SnapshotError> {
        let undecodable = || frame.content_error();
        match frame.kind {
            snapshot_format::LAST_APPLIED => {
                self.last_applied =
                    Some(LastApplied::decode(&frame.value).ok_or_else(undecodable)?);
            }
            snapshot_format::META => {
                let key = MetaKey::decode(&frame.key).map_err(|_| undecodable())?;
                delta.meta.insert(key, Some(frame.value.clone()));
            }
            _ => {
                let key = frame.key[..].try_into().map_err(|_| undecodable())?;
                let revision = Revision::from_bytes(key);
                let row = Row::decode(&frame.value).map_err(|_| undecodable())?;
                if revision != value_checksum::first_from(revision)
                    || self.last_row.is_some_and(|last| last >= revision)
                {
                    return Err(undecodable());
                }
                self.last_row = Some(revision);
                delta.rows.insert(revision, Some(row));
            }
        }
        Ok(())
    }

    /// Makes a complete snapshot durable and closes its database.
    fn close(self) -> Result<LastApplied, Error> {
        self.decoder.finish()?;
        let torn = SnapshotError::Torn { bytes: 0 };
        let last_applied = self.last_applied.ok_or(torn)?;
        self.database.note_received(last_applied.position.index)?;
        self.database.commit(&Delta::default(), &last_applied)?;
        self.database.close()?;
        Ok(last_applied)
    }
}
