//! Streams that stay open while the state changes.

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use futures_util::{StreamExt as _, stream};
use tonic::{Code, Status, Streaming};

use super::transcript::outcome;
use crate::auth::with_token;
use crate::channel::Channel;
use crate::fields::{self, Fields};
use crate::server_state::ServerState;

const LAST_KEY: &str = "watched/last";

/// The write that [`Watch::rest`] waits for.
pub(super) fn last_put() -> PutRequest {
    PutRequest::new(LAST_KEY, "")
}

pub(super) struct Watch {
    responses: Result<Streaming<WatchResponse>, Status>,
    /// The request that would resume the watch.
    create: WatchCreateRequest,
    seen: Fields,
}

impl Watch {
    /// Watches the keys below `watched/`, from `first` on.
    pub(super) async fn open(client: &Client<Channel>, known: &ServerState, first: &str) -> Self {
        let keys = WatchCreateRequest::key(format!("watched/{first}"));
        let mut create = WatchCreateRequest { range_end: "watched0".into(), prev_kv: true, ..keys };
        Self { responses: start(client, known, &mut create).await, create, seen: Fields::new() }
    }

    /// The events up to [`last_put`], or why the watch has ended.
    pub(super) async fn rest(mut self) -> Fields {
        outcome(self.read()).await
    }

    /// Like [`Self::rest`], but resumes once after `Unavailable` with the current token, as etcd's clients do.
    pub(super) async fn rest_with_login(
        mut self,
        client: &Client<Channel>,
        known: &ServerState,
    ) -> Fields {
        outcome(async {
            match self.read().await {
                Err(status) if status.code() == Code::Unavailable => {
                    self.responses = start(client, known, &mut self.create).await;
                    self.read().await
                }
                read => read,
            }
        })
        .await
    }

    async fn read(&mut self) -> Result<Fields, Status> {
        let responses = self.responses.as_mut().map_err(|status| status.clone())?;
        loop {
            for event in next(responses).await?.events {
                let (kv, previous) =
                    (event.kv.unwrap_or_default(), event.prev_kv.map(|it| it.value.len()));
                // Concurrent puts have no fixed order, so the key is left out.
                let summary = (event.r#type, kv.mod_revision, kv.value.len(), previous);
                self.seen.insert(format!("events[{}]", self.seen.len()), format!("{summary:?}"));
                self.create.start_revision = kv.mod_revision + 1;
                if kv.key == LAST_KEY {
                    return Ok(std::mem::take(&mut self.seen));
                }
            }
        }
    }
}

async fn start(
    client: &Client<Channel>,
    known: &ServerState,
    create: &mut WatchCreateRequest,
) -> Result<Streaming<WatchResponse>, Status> {
    let requests = stream::iter([WatchRequest::from(create.clone())]).chain(stream::pending());
    let mut responses = client.watch().watch(with_token(requests, known)).await?.into_inner();
    let created = next(&mut responses).await?;
    if create.start_revision == 0 {
        create.start_revision = created.header.unwrap_or_default().revision + 1;
    }
    Ok(responses)
}

async fn next(responses: &mut Streaming<WatchResponse>) -> Result<WatchResponse, Status> {
    match responses.message().await? {
        Some(it) if it.canceled => Err(Status::unknown(format!("canceled: {}", it.cancel_reason))),
        response => response.ok_or_else(|| Status::unknown("the stream ended")),
    }
}

/// Opens a stream with one renewal. The returned future tells how the idle stream ends.
pub(super) async fn renewals(
    client: &Client<Channel>,
    known: &ServerState,
) -> Result<impl Future<Output = Fields> + use<>, Status> {
    let requests = stream::iter([LeaseKeepAliveRequest { id: 1 }]).chain(stream::pending());
    let mut responses =
        client.lease().lease_keep_alive(with_token(requests, known)).await?.into_inner();
    responses.message().await?;
    Ok(outcome(async move { Ok(fields::of(&responses.message().await?)) }))
}
