//! Reads the durable state to send it to another member.

use std::ops::ControlFlow;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::Revision;
use detcd_runtime::Runtime;

use super::error::Error;
use super::history::after;
use super::kept_rows::KeptRows;
use super::last_applied::LastApplied;
use super::pinned::ChunkSize;
use super::shared::Shared;
use super::snapshot_format::{self, Encoder, Version};
use super::view::View;

/// A consistent view of the durable state as a stream of chunks.
///
/// The reader needs memory for one chunk and one block, and does not see later commits. It keeps its segments
/// on the disk.
pub struct SnapshotReader<R: Runtime> {
    shared: Arc<Shared<R>>,
    last_applied: LastApplied,
    /// The database view and the encoder. `None` while a chunk is being created, and after a failed or cancelled call.
    source: Option<Source>,
}

struct Source {
    view: View,
    version: Version,
    /// The receiver has the rows up to this revision.
    base: Option<Revision>,
    /// `None` before the first chunk.
    encoder: Option<Encoder>,
    /// The position of the next row; `None` after the end frame.
    next: Option<Revision>,
}

impl<R: Runtime> SnapshotReader<R> {
    pub(super) fn open(shared: Arc<Shared<R>>) -> Result<Self, Error> {
        let view = shared.database()?.view();
        let last_applied = view.last_applied.clone().ok_or(Error::Empty)?;
        let next = Some(Revision::default());
        let source = Source { view, version: Version::Rows, base: None, encoder: None, next };
        Ok(Self { shared, last_applied, source: Some(source) })
    }

    /// Sends compressed blocks, and omits the rows up to the receiver's [base](super::Storage::snapshot_base). The
    /// receiver must know data format 2. This call has no effect after the first chunk.
    pub fn build_on(&mut self, base: Option<Revision>) {
        if let Some(source) = self.source.as_mut().filter(|source| source.encoder.is_none()) {
            source.version = Version::Blocks;
            // A later base may stem from a newer state, and would hide the revisions that follow this snapshot.
            let last = source.view.history.last();
            source.base =
                base.filter(|base| base.main >= 0 && base.sub >= 0 && Some(*base) <= last);
        }
    }

    /// The compressed size of the live rows, which is about the size of a snapshot without a base.
    pub fn estimated_bytes(&self) -> u64 {
        self.source.as_ref().map_or(0, |Source { view, .. }| {
            view.history.sum(|it| u64::from(it.blocks_end()).saturating_sub(it.totals.garbage))
        })
    }

    /// The last applied entry and the membership of this snapshot.
    pub fn last_applied(&self) -> &LastApplied {
        &self.last_applied
    }

    #[deprecated(note = "use `last_applied`")]
    pub fn mark(&self) -> &LastApplied {
        self.last_applied()
    }

    /// The next chunk of at most `bytes_max` and at most `chunk_bytes` bytes; `None` after the last one.
    pub async fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let mut source = self.source.take().ok_or(Error::Interrupted)?;
        let bytes_max = bytes_max.min(self.shared.options.sizes.chunk_bytes).max(1);
        loop {
            let shared = Arc::clone(&self.shared);
            let chunk;
            (chunk, source) =
                R::blocking(move || (shared.guard(|| source.chunk(&shared, bytes_max)), source))
                    .await;
            match chunk {
                Ok(chunk) => {
                    self.source = Some(source);
                    return Ok(chunk);
                }
                Err(error) => self.shared.repair(error).await?,
            }
        }
    }
}

impl Source {
    fn chunk<R: Runtime>(
        &mut self,
        shared: &Shared<R>,
        bytes: usize,
    ) -> Result<Option<Bytes>, Error> {
        let cluster_id = shared.identity.cluster_id;
        let mut encoder = self.encoder.take().unwrap_or_else(|| self.begin(cluster_id));
        let encoded = self.encode(&mut encoder, ChunkSize::of(&shared.options.sizes), bytes);
        let encoder = self.encoder.insert(encoder);
        encoded.map(|()| encoder.chunk(bytes))
    }

    /// After an error, the next call continues at the failed block.
    fn encode(
        &mut self,
        encoder: &mut Encoder,
        size: ChunkSize,
        bytes: usize,
    ) -> Result<(), Error> {
        if let Some(from) = self.next.filter(|_| encoder.len() < bytes) {
            self.next = match self.base.filter(|base| from <= *base) {
                // A list is short but takes time to read, so it ends the chunk.
                Some(base) => {
                    let kept = KeptRows::list(&self.view.history, from, base, size)?;
                    encoder.put(snapshot_format::KEPT, &[], &kept.encode());
                    Some(after(kept.last))
                }
                None => self.fill(encoder, from, bytes)?,
            };
            if self.next.is_none() {
                encoder.end();
            }
        }
        Ok(())
    }

    fn begin(&self, cluster_id: u64) -> Encoder {
        let mut encoder = Encoder::new(self.version, cluster_id);
        let last_applied = self.view.last_applied.as_ref().expect("an empty state has no reader");
        encoder.put(snapshot_format::LAST_APPLIED, &[], &last_applied.encode());
        for (key, value) in self.view.meta.iter() {
            encoder.put(snapshot_format::META, &key.encode(), value);
        }
        encoder
    }

    /// Encodes rows until `bytes` bytes are available. Returns the position of the next row.
    fn fill(
        &mut self,
        encoder: &mut Encoder,
        from: Revision,
        bytes: usize,
    ) -> Result<Option<Revision>, Error> {
        let mut encoded = Vec::new();
        self.view.history.blocks(from, |segment, block| {
            if self.version == Version::Blocks && block.is_whole() {
                encoder.put(snapshot_format::BLOCK, &[], block.bytes);
            } else {
                _ = segment.rows(block, |revision, row| {
                    encoded.clear();
                    row.encode(&mut encoded);
                    encoder.put(snapshot_format::ROW, &revision.to_bytes(), &encoded);
                    ControlFlow::<()>::Continue(())
                })?;
            }
            self.next = Some(after(block.summary.last));
            Ok(if encoder.len() < bytes {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            })
        })
    }
}
