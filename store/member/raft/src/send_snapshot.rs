//! Sends a snapshot to another member in chunks.

use std::time::Duration;

use bytes::Bytes;
use detcd_api::peer;
use detcd_machine::Revision;
use detcd_runtime::Runtime;
use detcd_storage::{Format, SnapshotReader};
use futures_util::stream::unfold;
use futures_util::{Stream, StreamExt};
use openraft::errors::Unreachable;
use openraft::raft::SnapshotResponse;
use openraft_rt::Instant;

use super::applier::SnapshotData;
use super::network::{Link, unreachable};
use super::peers::Purpose;
use super::{RaftVote, Snapshot, TypeConfig, codec};

const SNAPSHOT_CHUNK_BYTES_MAX: usize = 256 << 10;
/// The sender may be this far ahead of its rate, because timers are coarse.
const BURST: Duration = Duration::from_millis(10);

impl<R: Runtime> Link<R> {
    /// Returns when the member has installed the snapshot or has refused it.
    pub(super) async fn send_snapshot(
        &self,
        vote: RaftVote,
        snapshot: Snapshot<R>,
    ) -> Result<SnapshotResponse<TypeConfig<R>>, Unreachable<TypeConfig<R>>> {
        let SnapshotData::Local(reader) = snapshot.snapshot else {
            return Err(unreachable::<R>("only a snapshot of the local database is sent"));
        };
        if self.peers.withholds_snapshots() {
            return Err(unreachable::<R>("this member's data is disputed"));
        }
        let header = peer::SnapshotHeader {
            vote: Some(codec::vote_to_peer(&vote)),
            meta: Some(codec::snapshot_meta_to_peer(&snapshot.meta)),
            cluster_id: self.peers.cluster_id(),
            recipient: self.target,
        };
        // An open reader keeps replaced segments on the disk, and connecting to a silent member takes seconds.
        // Without any connection to the member, this attempt only connects. openraft retries with a new reader.
        let reader = self.peers.is_connected(self.target).then_some(reader);
        let _transfer = reader.is_some().then(|| self.transfers.begin());
        let mut client = self.client(Purpose::Snapshot).await?;
        let mut reader = reader.ok_or_else(|| unreachable::<R>("the member has just connected"))?;
        let request = peer::DescribeRequest { sender: self.peers.member_id(), linearizable: false };
        let receiver = client.describe(request).await.map_err(unreachable::<R>)?.into_inner();
        if receiver.data_format >= Format::Segments as u32 {
            reader.build_on(receiver.snapshot_base[..].try_into().ok().map(Revision::from_bytes));
        }
        let transfers = self.transfers.clone();
        let chunks = snapshot_chunks(header, *reader, self.limits.snapshot_rate)
            .inspect(move |_| transfers.count_chunk());
        let reply = client.snapshot(chunks).await.map_err(unreachable::<R>)?.into_inner();
        tracing::info!("remote-peer-id" = format!("{:x}", self.target), "sent database snapshot");
        let reported = self.reported_vote(reply.vote, vote.leader_id.term);
        Ok(SnapshotResponse::new(reported.map_err(unreachable::<R>)?))
    }
}

/// Streams a snapshot as chunks, each with its offset and checksum. The first chunk also carries `header`.
pub fn snapshot_chunks<R: Runtime>(
    header: peer::SnapshotHeader,
    reader: SnapshotReader<R>,
    bytes_per_second: u64,
) -> impl Stream<Item = peer::SnapshotChunk> + Send + 'static {
    struct Sending<R: Runtime> {
        header: Option<peer::SnapshotHeader>,
        reader: SnapshotReader<R>,
        offset: u64,
        ended: bool,
        /// The time at which the rate allows the next chunk.
        due: R::Instant,
    }
    let sending =
        Sending { header: Some(header), reader, offset: 0, ended: false, due: R::Instant::now() };
    unfold(sending, move |mut sending| async move {
        if sending.ended {
            return None;
        }
        let now = R::Instant::now();
        sending.due = sending.due.max(now);
        if sending.due > now + BURST {
            R::sleep_until(sending.due - BURST).await;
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
        let nanos = (chunk.data.len() as u64 * 1_000_000_000).checked_div(bytes_per_second);
        sending.due += Duration::from_nanos(nanos.unwrap_or(0));
        Some((chunk, sending))
    })
}
