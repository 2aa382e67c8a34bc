//! Receives a snapshot from the leader, in chunks.

use std::time::Duration;

use detcd_api::peer;
use detcd_raft::PeerMeter;
use detcd_raft::caller::Caller;
use detcd_raft::inbound::{self, missing};
use detcd_runtime::Runtime;
use detcd_storage::{self as storage, SnapshotWriter};
use openraft_rt::Instant;
use tonic::{Status, Streaming};

use super::admission::Envelope;
use super::service::{PeerService, Served};

/// The leader retries a failed transfer at least once a second, so only some failures are logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

impl<R: Runtime> PeerService<R> {
    /// Installs a snapshot after all its chunks have arrived undamaged.
    pub(super) async fn receive_snapshot(
        &self,
        caller: &Caller,
        mut chunks: Streaming<peer::SnapshotChunk>,
    ) -> Result<peer::SnapshotReply, Status> {
        let mut chunk = chunks.message().await?.ok_or_else(|| missing("first chunk"))?;
        let header = chunk.header.take().ok_or_else(|| missing("header"))?;
        let member = self.admit_snapshot(caller, &header)?;
        let mut warned_at = self
            .receiving
            .try_lock()
            .map_err(|_| Status::resource_exhausted("a snapshot is being received already"))?;
        let sender = header.vote.as_ref().map_or(0, |vote| vote.node_id);
        member.replica.peers().note_established(sender);
        let meters = member.replica.peer_meters().clone();
        let receiving = async {
            if member.replica.suspects().contains(&sender) {
                return Err(Status::failed_precondition(
                    "the leader's data differed from the majority's; stop the leader, and start it after all others",
                ));
            }
            let writer = receive(member, &header, chunk, chunks, meters.of(sender)).await?;
            // The transfer may have taken long.
            self.admit_snapshot(caller, &header)?;
            inbound::install(&member.raft, header, writer).await
        };
        let received = meters.received_snapshots.measure::<R, _, _>(sender, receiving).await;
        if let Err(status) = &received
            && warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL)
        {
            *warned_at = Some(R::Instant::now());
            tracing::warn!(error = status.message(), "receiving a snapshot failed");
        }
        received
    }

    fn admit_snapshot(
        &self,
        caller: &Caller,
        header: &peer::SnapshotHeader,
    ) -> Result<&Served<R>, Status> {
        let envelope = Envelope::of_leader(header.cluster_id, header.recipient, header.vote);
        let member = self.admit(caller, envelope)?;
        member.check(header.vote, |receiver| receiver.check_snapshot(header))?;
        Ok(member)
    }
}

/// Verifies and writes the first `chunk` and the remaining `chunks`.
async fn receive<R: Runtime>(
    member: &Served<R>,
    header: &peer::SnapshotHeader,
    mut chunk: peer::SnapshotChunk,
    mut chunks: Streaming<peer::SnapshotChunk>,
    meter: PeerMeter,
) -> Result<SnapshotWriter<R>, Status> {
    let mut writer = member.replica.state().storage().install().await.map_err(storage_failed)?;
    let mut offset = 0;
    loop {
        if chunk.offset != offset || crc32c::crc32c(&chunk.data) != chunk.crc {
            return Err(Status::data_loss("a snapshot chunk was corrupted in transit"));
        }
        offset += chunk.data.len() as u64;
        meter.received_bytes.inc_by(chunk.data.len() as u64);
        member.replica.leader_contact().heard(header.vote.as_ref().map_or(0, |vote| vote.term));
        writer.write(chunk.data).await.map_err(storage_failed)?;
        if chunk.last {
            break;
        }
        let next = chunks.message().await?;
        chunk = next.ok_or_else(|| Status::aborted("the snapshot ended before its last chunk"))?;
    }
    // Verify the snapshot before passing it to Raft, which treats an installation error as fatal.
    writer.complete().await.map_err(storage_failed)?;
    Ok(writer)
}

fn storage_failed(error: storage::Error) -> Status {
    Status::internal(error.to_string())
}
