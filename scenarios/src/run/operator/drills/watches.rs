//! Opens and reads the watches of drills.

use detcd_api::Client;
use detcd_api::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use detcd_node::grpc::Channel;
use futures_util::{StreamExt, stream};
use tonic::Streaming;

use super::requests::{accepted, answer, next_message};
use crate::run::operator::mistakes::Checked;

/// Returns a confirmed watch.
pub(super) async fn watch(
    client: &Client<Channel>,
    create: WatchCreateRequest,
) -> Checked<Streaming<WatchResponse>> {
    let requests = stream::iter([WatchRequest::from(create)]).chain(stream::pending());
    let mut events = accepted("a watch", answer(client.watch().watch(requests)).await)?;
    next(&mut events).await?;
    Ok(events)
}

pub(super) async fn next(events: &mut Streaming<WatchResponse>) -> Checked<WatchResponse> {
    let next = next_message(events).await;
    Ok(accepted("a watch", next)?.unwrap_or_default())
}
