//! Streams that stay open while the state changes.

use detcd_api::Client;
use detcd_api::etcdserverpb::*;
use futures_util::{StreamExt as _, stream};
use tonic::{Status, Streaming};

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

pub(super) struct Watch(Result<Streaming<WatchResponse>, Status>);

impl Watch {
    /// Watches the keys below `watched/`, from `first` on.
    pub(super) async fn open(client: &Client<Channel>, known: &ServerState, first: &str) -> Self {
        let keys = WatchCreateRequest::key(format!("watched/{first}"));
        let create = WatchCreateRequest { range_end: "watched0".into(), prev_kv: true, ..keys };
        let requests = stream::iter([WatchRequest::from(create)]).chain(stream::pending());
        let opening = async {
            let mut responses =
                client.watch().watch(with_token(requests, known)).await?.into_inner();
            next(&mut responses).await.map(|_| responses)
        };
        Self(opening.await)
    }

    /// The events up to [`last_put`], or why the watch has ended.
    pub(super) async fn rest(self) -> Fields {
        outcome(async {
            let (mut responses, mut seen) = (self.0?, Fields::new());
            loop {
                for event in next(&mut responses).await?.events {
                    let (kv, previous) =
                        (event.kv.unwrap_or_default(), event.prev_kv.map(|it| it.value.len()));
                    // Concurrent puts have no fixed order, so the key is left out.
                    let summary = (event.r#type, kv.mod_revision, kv.value.len(), previous);
                    seen.insert(format!("events[{}]", seen.len()), format!("{summary:?}"));
                    if kv.key == LAST_KEY {
                        return Ok(seen);
                    }
                }
            }
        })
        .await
    }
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
