//! The gRPC services for repairs and comparisons, on the peer address.

use std::io;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use detcd_api::peer;
use detcd_api::peer::comparison_client::ComparisonClient;
use detcd_api::peer::comparison_server::{self, Comparison as Reports};
use detcd_api::peer::repair_client::RepairClient;
use detcd_api::peer::repair_server::{Repair, SERVICE_NAME};
use detcd_api::peer::report_reply::Phase;
use detcd_config::Config;
use detcd_membership::bootstrap::STARTING;
use detcd_raft::peers::PEER_MESSAGE_BYTES_MAX;
use detcd_replica::evidence;
use detcd_replica::peer::Served;
use detcd_runtime::{Disk, Runtime};
use detcd_storage::Storage;
use detcd_tls::Dialer;
use detcd_transport::{Channel, Handler, MessageLimits, methods};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use tokio::sync::{mpsc, oneshot};
use tonic::{Request, Response, Status, Streaming};

use crate::comparison::Comparison;
use crate::divergence::is_in_doubt;
use crate::progress::{EXPECTED_BYTES, RejoinProgress};
use crate::rows::{self, OtherMembers};

const LIMITS: MessageLimits = MessageLimits { request: 1 << 20, response: PEER_MESSAGE_BYTES_MAX };

pub(crate) type Chunks = BoxStream<'static, Result<peer::RejoinChunk, Status>>;

/// A snapshot that the leader has begun to send.
pub(crate) struct Offer {
    pub(crate) chunks: Chunks,
    /// 0 if the leader gives no estimate.
    pub(crate) expected_bytes: i64,
    pub(crate) stored: oneshot::Sender<()>,
}

/// Clones share their state.
#[derive(Clone)]
pub struct RepairService<R: Runtime> {
    ids: (u64, u64),
    member: Arc<OnceLock<Served<R>>>,
    storage: Arc<OnceLock<Storage<R>>>,
    waiting: Arc<OnceLock<(peer::ConditionReply, mpsc::Sender<Offer>)>>,
    comparison: Arc<OnceLock<Arc<Comparison<R>>>>,
    is_founding: Arc<AtomicBool>,
    /// Whether the data directory had a dispute at the start.
    was_disputed: Arc<AtomicBool>,
    progress: Option<RejoinProgress>,
}

impl<R: Runtime> RepairService<R> {
    /// `ids` is `(cluster_id, member_id)`.
    pub fn new(ids: (u64, u64), member: Arc<OnceLock<Served<R>>>) -> Self {
        let (storage, waiting, comparison, is_founding, was_disputed) = Default::default();
        Self {
            ids,
            member,
            storage,
            waiting,
            comparison,
            is_founding,
            was_disputed,
            progress: None,
        }
    }

    /// Makes a rejoin through this service update `progress`.
    #[must_use]
    pub fn with_progress(self, progress: RejoinProgress) -> Self {
        Self { progress: Some(progress), ..self }
    }

    /// Makes the member report that it has no data while `is_founding` is true and it has not started.
    #[must_use]
    pub fn of_founder(self, is_founding: Arc<AtomicBool>) -> Self {
        Self { is_founding, ..self }
    }

    pub fn report_from(&self, comparison: Arc<Comparison<R>>) {
        self.comparison.get_or_init(|| comparison);
    }

    /// Reads whether the data in `disk` is disputed. If so, the member supplies no rows while it starts.
    pub async fn load_disputes(&self, disk: Arc<dyn Disk>) -> io::Result<()> {
        let names = R::blocking(move || disk.list()).await?;
        self.was_disputed.store(evidence::has_disputes(&names), Ordering::Relaxed);
        Ok(())
    }

    /// Lets `storage` fetch rows from the other members, and supply rows to them.
    pub fn share_rows(&self, storage: &Storage<R>, dialer: &Dialer, config: &Config) {
        let (ids, dialer, election_timeout) = (self.ids, dialer.clone(), config.election_timeout());
        storage.repair_from(Box::new(OtherMembers::<R> {
            ids,
            dialer,
            election_timeout,
            runtime: PhantomData,
        }));
        self.storage.get_or_init(|| storage.clone());
    }

    /// Serves this service, and passes all other requests to `others`.
    pub fn beside(self, others: Handler) -> Handler {
        let reports = methods!(self.clone(), {
            unary "Report" => report,
        });
        let reports = Handler::from_fn(move |request| reports.answer(request, LIMITS));
        let others = others.with_service(comparison_server::SERVICE_NAME, reports.only_calls());
        let methods = methods!(self, {
            unary "Condition" => condition,
            client_streaming "Rejoin" => rejoin,
            unary "Rows" => rows,
        });
        let own = Handler::from_fn(move |request| methods.answer(request, LIMITS));
        others.with_service(SERVICE_NAME, own.only_calls())
    }

    pub(crate) fn progress(&self) -> RejoinProgress {
        self.progress.clone().unwrap_or_default()
    }

    pub(crate) fn wait(&self, name: &str, has_files: bool) -> mpsc::Receiver<Offer> {
        let (sender, offers) = mpsc::channel(1);
        let condition = peer::ConditionReply {
            token: R::random_u64().max(1),
            name: name.to_owned(),
            has_files,
        };
        assert!(self.waiting.set((condition, sender)).is_ok(), "each wait has its own service");
        offers
    }

    fn check_recipient(&self, ids: (u64, u64)) -> Result<(), Status> {
        if ids == self.ids {
            Ok(())
        } else {
            Err(Status::failed_precondition("the request is meant for another member"))
        }
    }
}

pub(crate) fn client_on(channel: Channel) -> RepairClient<Channel> {
    RepairClient::with_origin(channel, http::Uri::from_static("http://peer"))
        .max_decoding_message_size(LIMITS.response)
}

pub(crate) fn comparison_client_on(channel: Channel) -> ComparisonClient<Channel> {
    ComparisonClient::with_origin(channel, http::Uri::from_static("http://peer"))
}

#[tonic::async_trait]
impl<R: Runtime> Reports for RepairService<R> {
    async fn report(
        &self,
        request: Request<peer::ReportRequest>,
    ) -> Result<Response<peer::ReportReply>, Status> {
        let request = request.into_inner();
        self.check_recipient((request.cluster_id, request.recipient))?;
        let phase = match (self.comparison.get(), self.waiting.get()) {
            (Some(comparison), _) => return comparison.report(request).await.map(Response::new),
            (_, Some((condition, _))) if condition.has_files => Phase::UnusableData,
            (_, Some(_)) => Phase::NoData,
            _ if self.is_founding.load(Ordering::Relaxed) => Phase::NoData,
            _ => return Err(Status::unavailable(STARTING)),
        };
        Ok(Response::new(peer::ReportReply { phase: phase.into(), ..Default::default() }))
    }
}

#[tonic::async_trait]
impl<R: Runtime> Repair for RepairService<R> {
    async fn condition(
        &self,
        request: Request<peer::ConditionRequest>,
    ) -> Result<Response<peer::ConditionReply>, Status> {
        let request = request.into_inner();
        self.check_recipient((request.cluster_id, request.recipient))?;
        Ok(Response::new(self.waiting.get().map(|(it, _)| it.clone()).unwrap_or_default()))
    }

    async fn rejoin(
        &self,
        request: Request<Streaming<peer::RejoinChunk>>,
    ) -> Result<Response<peer::Empty>, Status> {
        let expected = request.metadata().get(EXPECTED_BYTES).and_then(|it| it.to_str().ok());
        let expected_bytes = expected.and_then(|it| it.parse().ok()).unwrap_or(0);
        let mut rest = request.into_inner();
        let first = rest.message().await?.unwrap_or_default();
        // A snapshot for an earlier wait may lack entries that the member has acknowledged since.
        let Some((_, offers)) = self.waiting.get().filter(|(it, _)| it.token == first.token) else {
            return Err(Status::failed_precondition("the member does not wait for this snapshot"));
        };
        let (stored, is_stored) = oneshot::channel();
        let chunks = stream::iter([Ok(first)]).chain(rest).boxed();
        let offer = Offer { chunks, expected_bytes, stored };
        offers.try_send(offer).map_err(|_| Status::unavailable("the member is busy"))?;
        is_stored.await.map_err(|_| Status::aborted("the member has not stored the snapshot"))?;
        Ok(Response::new(peer::Empty {}))
    }

    async fn rows(
        &self,
        request: Request<peer::RowsRequest>,
    ) -> Result<Response<peer::RowsReply>, Status> {
        let request = request.into_inner();
        self.check_recipient((request.cluster_id, request.recipient))?;
        let may_be_wrong = match self.member.get() {
            Some(member) => member.replica.fencing().is_fenced() || is_in_doubt(&member.replica),
            None => self.was_disputed.load(Ordering::Relaxed),
        };
        match (self.storage.get(), self.member.get()) {
            (None, None) => Err(Status::unavailable(STARTING)),
            (Some(storage), _) if !may_be_wrong => {
                rows::supply(storage, request).await.map(Response::new)
            }
            _ => Err(Status::failed_precondition("the member supplies no rows")),
        }
    }
}
