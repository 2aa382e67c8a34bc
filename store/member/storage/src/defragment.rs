//! Returns unused space to the file system while the member keeps serving.
//!
//! Each [rewrite](super::rewrite) replaces a few segments in its own commit, so it needs room for one segment.

use std::sync::Arc;

use detcd_machine::Revision;
use detcd_runtime::Runtime;
use openraft_rt::Instant;
use tokio::sync::OwnedMutexGuard;

use super::error::Error;
use super::handle::Storage;
use super::history::after;
use super::meter::StorageMeter;
use super::rewrite::{Effort, Rewrite};
use super::root::Format;

/// The permit to rewrite segments.
type Turn = Arc<OwnedMutexGuard<()>>;

/// Guard that sets the in-flight gauge, and records the defragmentation's duration when dropped.
struct Running<'a, R: Runtime> {
    meter: &'a StorageMeter,
    begin: R::Instant,
}

impl<'a, R: Runtime> Running<'a, R> {
    fn begin(meter: &'a StorageMeter) -> Self {
        meter.defragmenting.set(1);
        Self { meter, begin: R::Instant::now() }
    }
}

impl<R: Runtime> Drop for Running<'_, R> {
    fn drop(&mut self) {
        self.meter.defragmenting.set(0);
        self.meter.defragmentations.observe(self.begin.elapsed().as_secs_f64());
    }
}

impl<R: Runtime> Storage<R> {
    /// Frees space at once instead of in the background, and shortens the manifest. Concurrent calls are serialized. A
    /// call does nothing if another defragmentation both started and finished while it waited.
    ///
    /// [`Error::Full`] means that the disk has no room for a new file. The storage then continues to work.
    pub async fn defragment(&self) -> Result<(), Error> {
        let asked_at = self.shared.state().defragments.begun;
        let turn = Arc::new(Arc::clone(&self.shared.copying).lock_owned().await);
        self.shared.check()?;
        if self.shared.state().defragments.done > asked_at || self.durable().is_none() {
            return Ok(());
        }
        let _running = Running::<R>::begin(&self.shared.meter);
        self.shared.state().defragments.begun += 1;
        self.shared.bases.clear();
        let mut result = self.free_space(Effort::Requested, &turn).await;
        if result.is_ok() && self.format() == Format::Segments {
            result = self.change(|database| database.rewrite_root(Format::Segments)).await;
        }
        result.and(self.remove_unused().await)?;
        let defragments = &mut self.shared.state().defragments;
        defragments.done = defragments.begun;
        Ok(())
    }

    pub(super) async fn free_space(&self, effort: Effort, turn: &Turn) -> Result<(), Error> {
        // These segments need no copy, and make room for the copies.
        self.pass(Effort::EmptySegments, turn).await?;
        self.shared.repairing(|| self.pass(effort, turn)).await
    }

    async fn pass(&self, effort: Effort, turn: &Turn) -> Result<(), Error> {
        let (mut from, last) = (Revision::default(), self.shared.database()?.history().last());
        while Some(from) <= last {
            let begun = self.work(move |shared| Rewrite::begin(&*shared.database()?, from, effort));
            let Some(rewrite) = begun.await? else { break };
            from = after(rewrite.last());
            match self.rewrite(rewrite, effort, Arc::clone(turn)).await {
                Ok(()) | Err(Error::Replaced) => self.remove_unused().await?,
                failed => return failed,
            }
        }
        Ok(())
    }

    async fn rewrite(&self, mut rewrite: Rewrite, effort: Effort, turn: Turn) -> Result<(), Error> {
        let sizes = self.options().sizes;
        while !rewrite.is_copied() {
            self.shared.check_running()?;
            let begin = R::Instant::now();
            let stepping = self.work(move |shared| {
                rewrite.step(&*shared.database()?, sizes.chunk_bytes).map(|()| rewrite)
            });
            rewrite = stepping.await?;
            if effort == Effort::Background {
                R::sleep(begin.elapsed().min(sizes.compaction_pause)).await;
            }
        }
        // This step continues if the caller is cancelled, so it keeps the turn. It must not wait for the flusher,
        // which may be waiting for the space of the old segments.
        self.work(move |shared| {
            let (_turn, database) = (turn, shared.database()?);
            let status = rewrite.finish(&database).and_then(|()| database.status())?;
            shared.state().status.update(status);
            Ok(())
        })
        .await
    }
}
