//! Returns unused space to the file system while the member keeps serving.
//!
//! The state is copied to a new file in bounded chunks. Each chunk uses a new read transaction, because a long one
//! would keep redb from reusing pages. Rows are ordered by revision, so new rows are always at the end, and each chunk
//! continues where the previous one ended. Removals of already copied rows are recorded and applied to the copy. When
//! few rows are left, database commits pause while those rows are copied and the copy replaces the old file. Reads
//! continue throughout, and applied changes are buffered in memory.
//!
//! A crash at any step leaves the old or the new file complete. If the disk has no room for both files, the old file
//! stays in use.

use std::sync::Arc;

use detcd_runtime::Runtime;
use futures_util::future::join3;
use openraft_rt::Instant;
use tokio::sync::mpsc;

use super::copy::{Chunk, Copy, Left, Source, Ticket};
use super::error::Error;
use super::handle::Storage;
use super::meter::StorageMeter;
use super::open;

/// Maximum number of rounds that copy newly committed rows. After that, commits pause while the remaining rows are
/// copied, no matter how many remain.
const CATCH_UP_ROUNDS_MAX: usize = 10;
/// Maximum number of chunks that are read but wait to be written.
const CHUNKS_AHEAD: usize = 2;

type WriteBack = Box<dyn FnOnce() -> Result<(), Error> + Send>;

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
    /// Copies the state to a file without unused pages, and replaces the current file with the copy. Concurrent calls
    /// are serialized. A call does nothing if another defragmentation both started and finished while it waited.
    ///
    /// [`Error::Full`] means that the disk has no room for the copy. The state is then unchanged.
    pub async fn defragment(&self) -> Result<(), Error> {
        let asked_at = self.shared.state().defragments.begun;
        let turn = Arc::clone(&self.shared.copying).lock_owned().await;
        self.shared.check()?;
        if self.shared.state().defragments.done > asked_at || self.durable().is_none() {
            return Ok(());
        }
        let _running = Running::<R>::begin(&self.shared.meter);
        match self.copy(Ticket::new(Arc::clone(&self.shared), turn)).await {
            // A received snapshot replaced the state. Its file has no unused pages, so the copy is not needed.
            Err(Error::Replaced) => self.remove_unfinished().await,
            Err(error @ Error::Full { .. }) => {
                self.remove_unfinished().await?;
                Err(error)
            }
            result => result,
        }
    }

    async fn copy(&self, ticket: Ticket<R>) -> Result<(), Error> {
        let (mut source, mut copy) = self.work(move |_| Copy::create(ticket)).await?;
        for _ in 0..CATCH_UP_ROUNDS_MAX {
            let chunks;
            (source, copy, chunks) = self.catch_up(source, copy).await?;
            copy = self.work(move |_| copy.sync().map(|()| copy)).await?;
            if chunks == 1 {
                break;
            }
        }
        self.change_over(source, copy).await
    }

    /// Copies the committed rows that the copy still lacks, and returns the number of chunks that this took. Reading,
    /// writing and fsyncs overlap.
    async fn catch_up(
        &self,
        source: Source<R>,
        copy: Copy<R>,
    ) -> Result<(Source<R>, Copy<R>, u64), Error> {
        let (send_chunk, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let (send_sync, syncs) = mpsc::channel(1);
        // Each stage ends when a neighbour has ended, so an error ends all three.
        let (read, copy, synced) = join3(
            self.read_chunks(source, send_chunk),
            self.write_chunks(copy, chunks, send_sync),
            self.run_syncs(syncs),
        )
        .await;
        let ((), copy, (source, count)) = (synced?, copy?, read?);
        Ok((source, copy, count))
    }

    async fn read_chunks(
        &self,
        mut source: Source<R>,
        chunks: mpsc::Sender<Chunk>,
    ) -> Result<(Source<R>, u64), Error> {
        let mut count = 0;
        loop {
            let chunk;
            (chunk, source) = self.work(move |_| Ok((source.read()?, source))).await?;
            count += 1;
            let left = chunk.left;
            if chunks.send(chunk).await.is_err() || left == Left::Nothing {
                return Ok((source, count));
            }
        }
    }

    async fn write_chunks(
        &self,
        mut copy: Copy<R>,
        mut chunks: mpsc::Receiver<Chunk>,
        syncs: mpsc::Sender<WriteBack>,
    ) -> Result<Copy<R>, Error> {
        while let Some(chunk) = chunks.recv().await {
            copy = self.work(move |_| copy.write(chunk).map(|()| copy)).await?;
            let Some(sync) = copy.due_write_back() else { continue };
            // The channel has room again when this fsync has begun. Waiting for that limits the unsynced bytes.
            if syncs.send(Box::new(sync)).await.is_err() || syncs.reserve().await.is_err() {
                break;
            }
        }
        Ok(copy)
    }

    async fn run_syncs(&self, mut syncs: mpsc::Receiver<WriteBack>) -> Result<(), Error> {
        while let Some(sync) = syncs.recv().await {
            self.work(move |_| sync()).await?;
        }
        Ok(())
    }

    /// Copies the remaining rows while commits are blocked, and replaces the state's file. This step cannot be
    /// cancelled.
    async fn change_over(&self, source: Source<R>, copy: Copy<R>) -> Result<(), Error> {
        let turn = Arc::clone(&self.shared.turn).lock_owned().await;
        self.shared.check()?;
        self.work(move |shared| {
            let _turn = turn;
            // No scan verifies the reopened copy, so its pages keep their CRCs.
            let pages = copy.pages();
            let (ticket, last_applied) = copy.finish(source)?;
            let disk = &*shared.disk;
            open::publish(disk, ticket.name())?;
            let cache = shared.options.sizes.page_cache_bytes;
            let (database, size, found) = open::open_existing(disk, shared.identity, cache, pages)?;
            assert_eq!(
                found.as_ref(),
                Some(&last_applied),
                "the copy keeps its last applied entry when reopened"
            );
            // If readers still use the old database, the last of them closes it.
            drop(shared.exchange(database, size, ticket.number()));
            Ok(())
        })
        .await
    }

    async fn remove_unfinished(&self) -> Result<(), Error> {
        self.work(open::remove_abandoned).await
    }
}
