//! Routes the calls of other members to the methods of the peer service.

use std::future::ready;

use detcd_api::peer::peer_server::{Peer, SERVICE_NAME};
use detcd_raft::peers::PEER_MESSAGE_BYTES_MAX;
use detcd_runtime::Runtime;
use detcd_telemetry::throttle::KeyedThrottle;
use detcd_transport::{self as transport, Handler, MessageLimits, methods};
use tonic::Status;

const LIMITS: MessageLimits =
    MessageLimits { request: PEER_MESSAGE_BYTES_MAX, response: PEER_MESSAGE_BYTES_MAX };

/// etcd sends this header with the requests of its peer protocol.
const ETCD_SENDER: &str = "x-server-from";

pub fn handler<R: Runtime>(service: impl Peer) -> Handler {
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
    let warnings = KeyedThrottle::<R, ()>::default();
    Handler::from_fn(move |request| {
        if !transport::is_call(&request) {
            let sender = request.headers().get(ETCD_SENDER).and_then(|id| id.to_str().ok());
            if sender.is_some() && warnings.is_due(()) {
                tracing::warn!(
                    "remote-peer-id" = sender,
                    "the cluster mixes etcd and detcd, which cannot talk to each other; run the \
                     same program on all members"
                );
            }
            Box::pin(ready(Ok(transport::refuse(&request))))
        } else if request.uri().path().split('/').nth(1) == Some(SERVICE_NAME) {
            methods.answer(request, LIMITS)
        } else {
            Box::pin(ready(Ok(Status::unimplemented("").into_http())))
        }
    })
}
