//! Routes the calls of other members to the methods of the peer service.

use std::future::ready;

use detcd_api::peer::peer_server::{Peer, SERVICE_NAME};
use tonic::Status;

use crate::grpc::{Handler, MessageLimits, methods};
use crate::raft::peers::PEER_MESSAGE_BYTES_MAX;

const LIMITS: MessageLimits =
    MessageLimits { request: PEER_MESSAGE_BYTES_MAX, response: PEER_MESSAGE_BYTES_MAX };

pub(crate) fn handler(service: impl Peer) -> Handler {
    let methods = methods!(service, {
        streaming "Append" => append,
        unary "Vote" => vote,
        unary "PreVote" => pre_vote,
        client_streaming "Snapshot" => snapshot,
        unary "TransferLeader" => transfer_leader,
        unary "ReadIndex" => read_index,
        unary "Forward" => forward,
        streaming "ForwardMany" => forward_many,
        unary "LeaseRenew" => lease_renew,
        unary "LeaseTimeToLive" => lease_time_to_live,
        unary "Describe" => describe,
        unary "Reconfigure" => reconfigure,
        unary "Hash" => hash,
        unary "Progress" => progress,
    });
    let handler = Handler::from_fn(move |request| {
        if request.uri().path().split('/').nth(1) == Some(SERVICE_NAME) {
            methods.answer(request, LIMITS)
        } else {
            Box::pin(ready(Ok(Status::unimplemented("").into_http())))
        }
    });
    handler.only_calls()
}
