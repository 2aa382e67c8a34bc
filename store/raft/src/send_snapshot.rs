//! Sends a snapshot to another member in chunks.

use bytes::Bytes;
use detcd_api::peer;
use detcd_runtime::Runtime;
use detcd_storage::SnapshotReader;
use futures_util::Stream;
use futures_util::stream::unfold;

const SNAPSHOT_CHUNK_BYTES_MAX: usize = 256 << 10;

/// Streams a snapshot as chunks, each with its offset and checksum. The first chunk also carries `header`.
pub(super) fn snapshot_chunks<R: Runtime>(
    header: peer::SnapshotHeader,
    reader: SnapshotReader<R>,
) -> impl Stream<Item = peer::SnapshotChunk> + Send + 'static {
    struct Sending<R: Runtime> {
        header: Option<peer::SnapshotHeader>,
        reader: SnapshotReader<R>,
        offset: u64,
        ended: bool,
    }
    let sending = Sending { header: Some(header), reader, offset: 0, ended: false };
    unfold(sending, |mut sending| async move {
        if sending.ended {
            return None;
        }
        let data = match sending.reader.next_chunk(SNAPSHOT_CHUNK_BYTES_MAX).await {
            Ok(data) => data,
            Err(error) => {
                // End the stream without a chunk that has `last` set, so that the receiver discards the snapshot.
                tracing::warn!(%error, "reading a snapshot failed");
                return None;
            }
        };
        sending.ended = data.is_none();
        let data: Bytes = data.unwrap_or_default();
        let chunk = peer::SnapshotChunk {
            header: sending.header.take(),
            offset: sending.offset,
            crc: crc32c::crc32c(&data),
            last: sending.ended,
            data,
        };
        sending.offset += chunk.data.len() as u64;
        Some((chunk, sending))
    })
}
