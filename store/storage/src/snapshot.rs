//! Reads the durable state to send it to another member.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::Revision;
use detcd_runtime::Runtime;

use super::checksum::Checksum;
use super::error::Error;
use super::last_applied::LastApplied;
use super::shared::Shared;
use super::snapshot_format::{self, Encoder};
use super::view::View;

/// A consistent view of the durable state as a stream of chunks.
///
/// The reader needs memory for one chunk and one row, and does not see later commits. The database cannot reuse pages
/// that an open reader needs, so its file grows while a reader stays open.
pub struct SnapshotReader<R: Runtime> {
    shared: Arc<Shared<R>>,
    last_applied: LastApplied,
    /// The database view and the encoder. `None` while a chunk is being created, and after a failed or cancelled call.
    source: Option<Source>,
}

struct Source {
    view: View,
    encoder: Encoder,
    /// The checksum of the data read so far.
    sum: Checksum,
    /// The position of the next row; `None` after the end frame.
    next: Option<Bound<Revision>>,
}

impl<R: Runtime> SnapshotReader<R> {
    pub(super) async fn open(shared: Arc<Shared<R>>) -> Result<Self, Error> {
        let inner = Arc::clone(&shared);
        let (last_applied, source) =
            R::blocking(move || inner.guard(|| Source::open(&inner))).await?;
        Ok(Self { shared, last_applied, source: Some(source) })
    }

    /// The last applied entry and the membership of this snapshot.
    pub fn last_applied(&self) -> &LastApplied {
        &self.last_applied
    }

    /// The earlier name of [`last_applied`](Self::last_applied).
    pub fn mark(&self) -> &LastApplied {
        self.last_applied()
    }

    /// The next chunk of at most `bytes_max` and at most `chunk_bytes` bytes; `None` after the last one.
    pub async fn next_chunk(&mut self, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let mut source = self.source.take().ok_or(Error::Interrupted)?;
        let bytes_max = bytes_max.min(self.shared.options.sizes.chunk_bytes).max(1);
        let shared = Arc::clone(&self.shared);
        let source = R::blocking(move || {
            shared.guard(|| {
                source.fill(bytes_max)?;
                Ok(source)
            })
        })
        .await?;
        let source = self.source.insert(source);
        Ok(source.encoder.chunk(bytes_max))
    }
}

impl Source {
    fn open<R: Runtime>(shared: &Shared<R>) -> Result<(LastApplied, Self), Error> {
        let view = shared.view()?;
        let last_applied = view.last_applied()?.ok_or(Error::Empty)?;
        let mut encoder = Encoder::new(shared.identity.cluster_id);
        encoder.put(snapshot_format::LAST_APPLIED, &[], &last_applied.encode());
        // All metadata is encoded at once, because there are only a few small values.
        let mut sum = Checksum::default();
        for entry in view.meta()? {
            let (key, value) = entry?;
            sum.add(View::sum_of_meta(&key, &value));
            encoder.put(snapshot_format::META, &key.encode(), &value);
        }
        Ok((last_applied, Self { view, encoder, sum, next: Some(Bound::Unbounded) }))
    }

    /// Encodes rows until `bytes` bytes are available or no row is left.
    fn fill(&mut self, bytes: usize) -> Result<(), Error> {
        let Some(next) = self.next else { return Ok(()) };
        if self.encoder.len() >= bytes {
            return Ok(());
        }
        for entry in self.view.rows_summed(next, Bound::Unbounded)? {
            assert!(self.encoder.len() < bytes, "the encoder runs ahead of its reader");
            let (revision, row, sum) = entry?;
            self.sum.add(sum);
            let key = revision.to_bytes();
            self.encoder.put(snapshot_format::ROW, &key, &row.encode());
            self.next = Some(Bound::Excluded(revision));
            if self.encoder.len() >= bytes {
                return Ok(());
            }
        }
        self.view.verify_count(self.encoder.rows())?;
        self.view.verify_sum(self.sum)?;
        self.encoder.end();
        self.next = None;
        Ok(())
    }
}
