//! Serves etcd's gRPC service `Maintenance`: status, alarms, hashes, snapshots, defragmentation, leadership transfer
//! and downgrades.

mod without_keys;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use detcd_api::Error;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::downgrade_request::DowngradeAction;
use detcd_api::etcdserverpb::maintenance_server::Maintenance;
use detcd_api::etcdserverpb::{
    AlarmRequest, AlarmResponse, DefragmentRequest, DefragmentResponse, DowngradeInfo,
    DowngradeRequest, DowngradeResponse, HashKvRequest, HashKvResponse, HashRequest, HashResponse,
    MoveLeaderRequest, MoveLeaderResponse, SnapshotRequest, SnapshotResponse, StatusRequest,
    StatusResponse,
};
use detcd_budget::Account;
use detcd_config::version;
use detcd_convert as convert;
use detcd_machine::{Alarm, ClusterCommand, Command, Outcome, Requester, Version};
use detcd_replica::{MoveError, Replica};
use detcd_runtime::Runtime;
use detcd_storage as storage;
use futures_util::{Stream, TryStreamExt, stream};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status};

use super::monitor::Monitor;
use super::{error_mapping, header, identity};
use crate::RpcResult;

/// Maximum number of database bytes in one message of a snapshot.
const SNAPSHOT_PIECE_BYTES_MAX: usize = 32 << 10;
/// A snapshot holds two chunks of rows, and the pages that are built from them.
const SNAPSHOT_MEMORY_BYTES: usize = 1 << 20;
/// Each running hash takes a thread and its buffers.
const HASHES_MAX: usize = 2;

#[derive(Debug, Clone)]
pub(super) struct MaintenanceService<R: Runtime> {
    replica: Replica<R>,
    hashes: Arc<Semaphore>,
    snapshot_sent: Arc<AtomicU64>,
}

impl<R: Runtime> MaintenanceService<R> {
    pub(super) fn new(replica: Replica<R>, monitor: &Monitor) -> Self {
        let snapshot_sent = Arc::clone(&monitor.snapshot_sent);
        Self { replica, hashes: Arc::new(Semaphore::new(HASHES_MAX)), snapshot_sent }
    }

    /// Executes an alarm request, and returns the alarms that the request lists, raises or clears.
    async fn alarms(&self, by: Requester, request: &AlarmRequest) -> Result<Vec<Alarm>, Status> {
        if request.action() == AlarmAction::Get {
            if !self.replica.fencing().is_fenced() {
                self.replica.read_barrier().await.map_err(error_mapping::proposal)?;
            }
            let kind = convert::kind_of(request.alarm);
            let mut alarms = self.replica.maintenance().alarms();
            alarms.retain(|alarm| kind.is_none_or(|kind| kind == alarm.kind));
            return Ok(alarms);
        }
        let Some(command) = convert::alarm_command(request) else { return Ok(Vec::new()) };
        let answer = self.replica.propose(by, Command::Alarm(command)).await;
        match answer.map_err(error_mapping::proposal)?.outcome.map_err(error_mapping::rejection)? {
            Outcome::Alarm(alarm) => Ok(alarm.into_iter().collect()),
            _ => Ok(Vec::new()),
        }
    }
}

/// Formats an alarm as Go prints an `AlarmMember` message.
fn in_words(alarm: Alarm) -> String {
    // Go omits fields that are zero.
    let member = match alarm.member {
        0 => String::new(),
        member => format!("memberID:{member} "),
    };
    format!("{member}alarm:{} ", convert::kind_name(alarm.kind))
}

#[tonic::async_trait]
impl<R: Runtime> Maintenance for MaintenanceService<R> {
    type SnapshotStream = Pin<Box<dyn Stream<Item = Result<SnapshotResponse, Status>> + Send>>;

    /// Reports the state of this member. Works without a leader or a quorum.
    async fn status(&self, _: Request<StatusRequest>) -> RpcResult<StatusResponse> {
        let status = self.replica.status();
        let mut errors = match status.leader {
            0 => vec![Error::NoLeader.message().to_owned()],
            _ => Vec::new(),
        };
        errors.extend(self.replica.maintenance().alarms().into_iter().map(in_words));
        errors.extend(super::fence::reason(&self.replica));
        Ok(Response::new(StatusResponse {
            header: header::now(&self.replica),
            version: version::ETCD_COMPATIBLE_VERSION.to_owned(),
            db_size: status.db_size,
            leader: status.leader,
            raft_index: status.raft_index,
            raft_term: status.raft_term,
            raft_applied_index: status.raft_applied_index,
            errors,
            db_size_in_use: status.db_size_in_use,
            is_learner: status.is_learner,
            storage_version: version::storage(self.replica.versions().cluster_version()),
            db_size_quota: status.db_size_quota,
            downgrade_info: Some(downgrade_info(self.replica.versions().downgrade_target())),
        }))
    }

    /// Lists, raises or clears alarms.
    async fn alarm(&self, request: Request<AlarmRequest>) -> RpcResult<AlarmResponse> {
        let (metadata, _, request) = request.into_parts();
        let by = identity::requester(&self.replica, &metadata).await?;
        let alarms = self.alarms(by, &request).await?;
        Ok(Response::new(convert::alarm_response(alarms, header::now(&self.replica))))
    }

    /// Returns unused database space to the file system. Unlike in etcd, the member serves other requests
    /// meanwhile.
    async fn defragment(&self, _: Request<DefragmentRequest>) -> RpcResult<DefragmentResponse> {
        let done = self.replica.maintenance().defragment().await;
        done.map_err(|error| match error {
            storage::Error::Stopped | storage::Error::Failed(_) => Error::Stopped.into(),
            // Like etcd, return the text of the internal error.
            error => Status::unknown(error.to_string()),
        })?;
        Ok(Response::new(DefragmentResponse::default()))
    }

    /// Hashes the whole state. The hash is equal on members with the same applied index.
    async fn hash(&self, _: Request<HashRequest>) -> RpcResult<HashResponse> {
        let _turn = self.hashes.acquire().await;
        let hashed = self.replica.state().hash_whole().await;
        let (revision, hash) = hashed.map_err(|error| error_mapping::range(error.into()))?;
        Ok(Response::new(HashResponse { header: header::at(&self.replica, revision), hash }))
    }

    /// Hashes the key space at a revision, so that clients can compare members.
    async fn hash_kv(&self, request: Request<HashKvRequest>) -> RpcResult<HashKvResponse> {
        let revision = request.get_ref().revision;
        let _turn = self.hashes.acquire().await;
        let answer =
            self.replica.maintenance().hash_at(revision).await.map_err(error_mapping::range)?;
        Ok(Response::new(HashKvResponse {
            header: header::at(&self.replica, answer.revision),
            hash: answer.hash.hash,
            compact_revision: answer.hash.span.compact_revision,
            hash_revision: answer.hash.span.revision,
        }))
    }

    /// Streams a snapshot as an etcd database file.
    async fn snapshot(&self, request: Request<SnapshotRequest>) -> RpcResult<Self::SnapshotStream> {
        let mut charge = request.extensions().get().map(Account::result).unwrap_or_default();
        // A backup must not fail for careless readers, and only a few snapshots run at a time.
        charge.set(SNAPSHOT_MEMORY_BYTES);
        let file =
            self.replica.maintenance().snapshot_file().await.map_err(error_mapping::unavailable)?;
        let has_keys = !without_keys::is_asked::<R, _>(&request);
        let file = if has_keys { file } else { file.without_keys() };
        let (begin, sent) = (R::wall_clock().as_secs(), Arc::clone(&self.snapshot_sent));
        // The guard has checked the headers, but a client can send the message much later, when its token has ended.
        let headers = request.into_parts().0.into_headers();
        identity::admit(&self.replica, "/etcdserverpb.Maintenance/Snapshot", &headers).await?;
        let pieces = stream::try_unfold((file, charge), |(mut file, charge)| async move {
            let piece =
                file.next(SNAPSHOT_PIECE_BYTES_MAX).await.map_err(error_mapping::unavailable)?;
            let response = piece.map(|piece| SnapshotResponse {
                header: None,
                remaining_bytes: piece.remaining,
                blob: piece.bytes,
                version: file.storage_version.clone(),
            });
            Ok(response.map(|response| (response, (file, charge))))
        });
        let pieces = pieces.inspect_ok(move |piece| {
            if has_keys && piece.remaining_bytes == 0 {
                sent.fetch_max(begin, Ordering::Relaxed);
            }
        });
        Ok(Response::new(Box::pin(pieces)))
    }

    async fn move_leader(
        &self,
        request: Request<MoveLeaderRequest>,
    ) -> RpcResult<MoveLeaderResponse> {
        match self.replica.leadership().move_leader(request.into_inner().target_id).await {
            Ok(()) => Ok(Response::new(MoveLeaderResponse::default())),
            Err(MoveError::NotLeader) => Err(Error::NotLeader.into()),
            Err(MoveError::BadTransferee) => Err(Error::BadLeaderTransferee.into()),
            Err(MoveError::Unavailable(reason)) => Err(error_mapping::unavailable(reason).into()),
            Err(MoveError::Timeout) => Err(Error::TimeoutLeaderTransfer.into()),
        }
    }

    async fn downgrade(&self, request: Request<DowngradeRequest>) -> RpcResult<DowngradeResponse> {
        let (metadata, _, request) = request.into_parts();
        let target = || request.version.parse::<Version>();
        let wrong = |_| Status::from(Error::WrongDowngradeVersionFormat);
        let version = match request.action() {
            DowngradeAction::Validate => {
                self.replica.versions().validate_downgrade(target().map_err(wrong)?).await
            }
            DowngradeAction::Enable => {
                let command = ClusterCommand::EnableDowngrade(target().map_err(wrong)?);
                let by = identity::requester(&self.replica, &metadata).await?;
                self.replica.versions().change_downgrade(by, command).await
            }
            DowngradeAction::Cancel => {
                let by = identity::requester(&self.replica, &metadata).await?;
                self.replica.versions().change_downgrade(by, ClusterCommand::CancelDowngrade).await
            }
        };
        let version = version.map_err(error_mapping::range)?.to_string();
        Ok(Response::new(DowngradeResponse { header: header::now(&self.replica), version }))
    }
}

fn downgrade_info(target: Option<Version>) -> DowngradeInfo {
    DowngradeInfo {
        enabled: target.is_some(),
        target_version: target.map_or_else(String::new, |target| format!("{target}.0")),
    }
}
