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
use crate::Replica;
use crate::evidence::{Conflict, Dispute};

/// The leader retries a failed transfer at least once a second, so only some failures are logged.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// In election timeouts. Each retry makes both members read their rows.
const PAUSE_AFTER_DISPUTE: u32 = 4;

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
        let meters = member.replica.peers().meters().clone();
        let receiving = async {
            let disputes = member.replica.evidence().findings().disputes;
            if disputes.get(&sender).is_some_and(|it| it.conflict > Conflict::Rows) {
                return Err(Status::failed_precondition("the member disputes the leader's data"));
            }
            let writer = match receive(member, &header, chunk, chunks, meters.of(sender)).await {
                Ok(writer) => writer,
                Err(status) if has_other_rows(&member.replica) => {
                    return Err(dispute(&member.replica, sender, status).await);
                }
                Err(status) => return Err(status),
            };
            if contradicts_state(&member.replica, &writer).await {
                let status =
                    Status::failed_precondition("the snapshot contradicts applied revisions");
                return Err(dispute(&member.replica, sender, status).await);
            }
            // The transfer may have taken long.
            self.admit_snapshot(caller, &header)?;
            note_copy(&member.replica).await?;
            let installed = inbound::install(&member.raft, header, writer).await;
            // A check that ended during the installation was about the earlier state.
            note_copy(&member.replica).await?;
            installed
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

fn has_other_rows<R: Runtime>(replica: &Replica<R>) -> bool {
    let state = replica.state();
    state.storage().take_contradiction(state.with_machine(|machine| machine.compact_revision()))
}

/// Whether the snapshot has later entries than this member, but an earlier revision or compaction, or other rows.
async fn contradicts_state<R: Runtime>(replica: &Replica<R>, snapshot: &SnapshotWriter<R>) -> bool {
    let state = replica.state();
    let is_later = |own: u64| snapshot.last_applied().is_some_and(|it| it.position.index > own);
    let has_other_rows = is_later(state.applied_index()) && snapshot.contradicts_own_rows().await;
    state.with_last_applied(|machine, own| {
        is_later(own.position.index)
            && (snapshot.revision().is_some_and(|revision| revision < machine.revision())
                || snapshot.compact_revision().is_some_and(|it| it < machine.compact_revision())
                || has_other_rows)
    })
}

/// Keeps the member's own rows, because they may be the last correct ones. Returns `status`.
async fn dispute<R: Runtime>(replica: &Replica<R>, sender: u64, status: Status) -> Status {
    let dispute = Dispute::with_present_data(Conflict::Rows);
    replica.evidence().change(|findings| findings.add(sender, dispute));
    replica.evidence().suspect();
    R::sleep(PAUSE_AFTER_DISPUTE * replica.config().election_timeout()).await;
    status
}

async fn note_copy<R: Runtime>(replica: &Replica<R>) -> Result<(), Status> {
    replica.evidence().change(|findings| findings.note_copy());
    replica.evidence().store::<R>().await.map_err(|error| Status::internal(error.to_string()))
}

/// Verifies and writes the first `chunk` and the remaining `chunks`.
async fn receive<R: Runtime>(
    member: &Served<R>,
    header: &peer::SnapshotHeader,
    mut chunk: peer::SnapshotChunk,
    mut chunks: Streaming<peer::SnapshotChunk>,
    meter: PeerMeter,
) -> Result<SnapshotWriter<R>, Status> {
    let storage = member.replica.state().storage();
    // Only stored rows are compared with the sender's. A storage that cannot commit may need this snapshot.
    drop(storage.flush().await);
    let mut writer = storage.install().await.map_err(storage_failed)?;
    let mut offset = 0;
    loop {
        if chunk.offset != offset || crc32c::crc32c(&chunk.data) != chunk.crc {
            return Err(Status::data_loss("a snapshot chunk was corrupted in transit"));
        }
        offset += chunk.data.len() as u64;
        meter.received_bytes.inc_by(chunk.data.len() as u64);
        // A leader repeats a disputed snapshot even when it has lost its quorum.
        if !member.replica.fencing().is_fenced() {
            member
                .replica
                .leadership()
                .leader_contact()
                .heard(header.vote.as_ref().map_or(0, |vote| vote.term));
        }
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
