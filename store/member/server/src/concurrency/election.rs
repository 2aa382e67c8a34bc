//! The gRPC service `v3electionpb.Election`.

use std::pin::Pin;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::{
    Compare, DeleteRangeRequest, RangeRequest, ResponseHeader, TxnRequest,
};
use detcd_api::mvccpb::KeyValue;
use detcd_api::mvccpb::event::EventType;
use detcd_api::v3electionpb::election_server::Election;
use detcd_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use detcd_budget::Charge;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use futures_util::{Stream, TryStreamExt};
use openraft_rt::Select2;
use prost::Message;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Request, Response, Status};

use super::wait::first_created;
use super::{Client, error, found, lost_leader, own_key, prefix, prefix_end, put, revision};
use crate::RpcResult;

/// Maximum number of `Observe` responses buffered for a slow client.
const OBSERVED_MAX: usize = 16;

#[derive(Clone)]
pub(crate) struct ElectionService<R: Runtime> {
    client: Client<R>,
}

impl<R: Runtime> ElectionService<R> {
    pub(crate) fn new(client: Client<R>) -> Self {
        Self { client }
    }
}

fn leader_key(leader: Option<LeaderKey>) -> Result<LeaderKey, Status> {
    leader.ok_or_else(|| Error::MissingLeaderKey.into())
}

async fn campaign<R: Runtime>(
    client: &Client<R>,
    request: CampaignRequest,
    gone: &Stop,
) -> Result<CampaignResponse, Status> {
    let session = client.session(request.lease).await?;
    let elected = win(client, request, session.lease, gone).await;
    client.close_unless(elected.is_ok() && !gone.is_stopped(), session).await;
    elected
}

async fn win<R: Runtime>(
    client: &Client<R>,
    CampaignRequest { name, value, .. }: CampaignRequest,
    lease: i64,
    gone: &Stop,
) -> Result<CampaignResponse, Status> {
    let (prefix, key) = (prefix(&name), own_key(&name, lease));
    let txn = TxnRequest {
        compare: vec![Compare::created_at(key.clone(), 0)],
        success: vec![put(key.clone(), value.clone(), lease)],
        failure: vec![RangeRequest::key(key.clone()).into()],
    };
    let entered = client.enter(txn, gone).await?;
    let own = found(&entered, 0).filter(|_| !entered.succeeded);
    let rev = own.map_or_else(|| revision(&entered), |own| own.create_revision);
    let leader = LeaderKey { name, key, rev, lease };
    let waited = async {
        if own.is_some_and(|own| own.value != value) {
            announce(client, &leader, value, lease).await?;
        }
        client.wait_for_turn(&prefix, &leader.key, rev, gone).await
    };
    match waited.await {
        // As in etcd, a candidate whose key is gone succeeds. Its next `Proclaim` fails.
        Ok(own) => {
            let created = own.kvs.first().map_or(rev, |own| own.create_revision);
            let header = if created == rev { entered.header } else { own.header };
            Ok(CampaignResponse { header, leader: Some(LeaderKey { rev: created, ..leader }) })
        }
        Err(status) => {
            client.give_up(resign(client, leader)).await;
            Err(status)
        }
    }
}

async fn proclaim<R: Runtime>(
    client: &Client<R>,
    leader: LeaderKey,
    value: Bytes,
) -> Result<ProclaimResponse, Status> {
    let session = client.session(leader.lease).await?;
    let announced = announce(client, &leader, value, session.lease).await;
    // After `Unavailable`, the write may still have succeeded and attached the leader's key to the session's lease.
    // Revoking the lease would then delete that key, so revoke it only after a definite refusal.
    let is_refused = announced.as_ref().is_err_and(|status| status.code() != Code::Unavailable);
    client.close_unless(!is_refused, session).await;
    announced.map(|header| ProclaimResponse { header })
}

/// Writes a new value to the leader's key, if the key still exists.
async fn announce<R: Runtime>(
    client: &Client<R>,
    leader: &LeaderKey,
    value: Bytes,
    lease: i64,
) -> Result<Option<ResponseHeader>, Status> {
    let txn = TxnRequest {
        compare: vec![Compare::created_at(leader.key.clone(), leader.rev)],
        success: vec![put(leader.key.clone(), value, lease)],
        failure: Vec::new(),
    };
    let announced = client.txn(txn).await?;
    if announced.succeeded { Ok(announced.header) } else { Err(lost_leader()) }
}

async fn resign<R: Runtime>(
    client: &Client<R>,
    leader: LeaderKey,
) -> Result<Option<ResponseHeader>, Status> {
    let txn = TxnRequest {
        compare: vec![Compare::created_at(leader.key.clone(), leader.rev)],
        success: vec![DeleteRangeRequest::key(leader.key.clone()).into()],
        failure: Vec::new(),
    };
    let resigned = client.txn(txn).await?;
    Ok(resigned.header)
}

type Observed = mpsc::Sender<Result<(LeaderResponse, Charge), Status>>;

/// Reports each leader and each proclaimed value until the client disconnects.
async fn observe<R: Runtime>(
    client: &Client<R>,
    name: &[u8],
    observed: &Observed,
) -> Result<(), Status> {
    let prefix = prefix(name);
    loop {
        let (header, kv) = leader_or_next(client, &prefix).await?;
        let from = header.revision + 1;
        let key = kv.key.clone();
        if tell(client, observed, header, kv).await.is_err() {
            return Ok(());
        }
        let mut changes = client.changes(key, Bytes::new(), from)?;
        'led: loop {
            let response = changes.next().await?;
            let _unsent = client.account.events(response.encoded_len());
            let header = response.header.unwrap_or_default();
            for event in response.events {
                if event.r#type() == EventType::Delete {
                    break 'led;
                }
                let Some(kv) = event.kv else { continue };
                let header = ResponseHeader { revision: kv.mod_revision, ..header };
                if tell(client, observed, header, kv).await.is_err() {
                    return Ok(());
                }
            }
        }
    }
}

async fn tell<R: Runtime>(
    client: &Client<R>,
    observed: &Observed,
    header: ResponseHeader,
    kv: KeyValue,
) -> Result<(), ()> {
    let response = LeaderResponse { header: Some(header), kv: Some(kv) };
    let charge = client.account.response(response.encoded_len());
    observed.send(Ok((response, charge))).await.map_err(|_gone| ())
}

/// Returns the leader's key. If there is no leader, waits for one.
async fn leader_or_next<R: Runtime>(
    client: &Client<R>,
    prefix: &Bytes,
) -> Result<(ResponseHeader, KeyValue), Status> {
    'current: loop {
        let found = client.range(first_created(prefix)).await?;
        let header = found.header.unwrap_or_default();
        if let Some(kv) = found.kvs.into_iter().next() {
            return Ok((header, kv));
        }
        let mut changes =
            client.changes(prefix.clone(), prefix_end(prefix), header.revision + 1)?;
        loop {
            // An event alone names no leader, because its transaction may also delete the key or create other keys.
            for written in changes.next().await?.events.into_iter().filter_map(|event| event.kv) {
                let revision = written.mod_revision;
                // This member has applied the revision, so the read needs no quorum.
                let read = RangeRequest { revision, serializable: true, ..first_created(prefix) };
                let found = match client.range(read).await {
                    Err(status) if Error::from_status(&status) == Some(Error::Compacted) => {
                        continue 'current;
                    }
                    found => found?,
                };
                if let Some(kv) = found.kvs.into_iter().next() {
                    return Ok((
                        ResponseHeader { revision, ..found.header.unwrap_or_default() },
                        kv,
                    ));
                }
            }
        }
    }
}

#[tonic::async_trait]
impl<R: Runtime> Election for ElectionService<R> {
    type ObserveStream = Pin<Box<dyn Stream<Item = Result<LeaderResponse, Status>> + Send>>;

    async fn campaign(&self, request: Request<CampaignRequest>) -> RpcResult<CampaignResponse> {
        let (metadata, _, request) = request.into_parts();
        let client = self.client.on_behalf_of(&metadata);
        self.client.attend(async move |gone| campaign(&client, request, &gone).await).await
    }

    async fn proclaim(&self, request: Request<ProclaimRequest>) -> RpcResult<ProclaimResponse> {
        let (metadata, _, ProclaimRequest { leader, value }) = request.into_parts();
        let leader = leader_key(leader)?;
        let client = self.client.on_behalf_of(&metadata);
        self.client.attend(async move |_gone| proclaim(&client, leader, value).await).await
    }

    async fn leader(&self, request: Request<LeaderRequest>) -> RpcResult<LeaderResponse> {
        let (metadata, _, LeaderRequest { name }) = request.into_parts();
        let client = self.client.on_behalf_of(&metadata);
        let found = client.range(first_created(&prefix(&name))).await.map_err(error)?;
        match found.kvs.into_iter().next() {
            Some(kv) => Ok(Response::new(LeaderResponse { header: found.header, kv: Some(kv) })),
            None => Err(Error::ElectionNoLeader.into()),
        }
    }

    async fn observe(&self, request: Request<LeaderRequest>) -> RpcResult<Self::ObserveStream> {
        let (metadata, mut extensions, LeaderRequest { name }) = request.into_parts();
        let account = extensions.remove().unwrap_or_default();
        let client = Client { account, ..self.client.on_behalf_of(&metadata) };
        let (observed, responses) = mpsc::channel(OBSERVED_MAX);
        drop(R::spawn(async move {
            let gone = observed.closed();
            let observing = observe(&client, &name, &observed);
            if let Select2::Second(Err(status)) = R::select2(gone, observing).await {
                tracing::debug!(%status, "stopped observing an election");
                let status = match error(status) {
                    stopped if stopped.code() == Code::Unavailable => stopped,
                    _ => Status::unknown(OBSERVE_CLOSED),
                };
                let _ = observed.send(Err(status)).await;
            }
        }));
        Ok(Response::new(Box::pin(ReceiverStream::new(responses).map_ok(|(response, _)| response))))
    }

    async fn resign(&self, request: Request<ResignRequest>) -> RpcResult<ResignResponse> {
        let (metadata, _, ResignRequest { leader }) = request.into_parts();
        let leader = leader_key(leader)?;
        let client = self.client.on_behalf_of(&metadata);
        let header = resign(&client, leader).await.map_err(error)?;
        Ok(Response::new(ResignResponse { header }))
    }
}

/// etcd's error when the election can no longer be watched.
const OBSERVE_CLOSED: &str = "election: observe closed early";
