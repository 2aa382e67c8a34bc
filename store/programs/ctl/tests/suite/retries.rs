//! Runs commands against a server that answers the first call of each method with an error.

#![expect(clippy::disallowed_types, reason = "the tool under test uses real sockets")]

use bytes::Bytes;
use detcd_api::Error;
use detcd_ctl::failure::Failure;
use http::{HeaderMap, Response, Uri};
use tokio::net::TcpListener;
use tonic::Status;

use crate::member;

/// The gRPC frame of an empty message, which is a valid response to every method.
const EMPTY: Bytes = Bytes::from_static(&[0; 5]);

async fn serve(listener: TcpListener, error: Error, calls: &mut Vec<Uri>) {
    loop {
        let (socket, _) = listener.accept().await.unwrap();
        let mut connection = h2::server::handshake(socket).await.unwrap();
        // Keep the requests alive, because h2 resets a stream when its unread request is dropped.
        let mut requests = Vec::new();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            if calls.contains(request.uri()) {
                let mut body = respond.send_response(Response::new(()), false).unwrap();
                body.send_data(EMPTY, false).unwrap();
                let mut trailers = HeaderMap::new();
                trailers.insert("grpc-status", 0.into());
                body.send_trailers(trailers).unwrap();
            } else {
                respond.send_response(Status::from(error).into_http(), true).unwrap();
            }
            calls.push(request.uri().clone());
            requests.push(request);
        }
    }
}

struct Run {
    endpoint: String,
    result: Result<String, Failure>,
    calls: Vec<Uri>,
}

async fn run(error: Error, command: &str) -> Run {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    let line: Vec<_> = command.split(' ').chain(["--command-timeout=1m"]).collect();
    let mut calls = Vec::new();
    let result = tokio::select! {
        () = serve(listener, error, &mut calls) => unreachable!(),
        result = member::output(&endpoint, &line) => result,
    };
    Run { endpoint, result, calls }
}

#[tokio::test]
async fn reads_are_retried_when_the_leader_changes() {
    for command in [
        "get k",
        "member list",
        "lease list",
        "lease timetolive 1",
        "alarm list",
        "auth status",
        "user list",
        "user get u",
        "role list",
        "role get r",
        "endpoint health",
        "endpoint status",
        "endpoint hashkv",
    ] {
        assert_eq!(run(Error::LeaderChanged, command).await.result.err(), None, "{command}");
    }
}

#[tokio::test]
async fn writes_are_sent_once() {
    for command in ["put k v", "del k", "member remove 1"] {
        let Run { result, calls, .. } = run(Error::LeaderChanged, command).await;
        assert_eq!(result, Err(Failure::error("etcdserver: leader changed")), "{command}");
        assert_eq!(calls.len(), 1, "{command}");
    }
}

#[tokio::test]
async fn the_authority_of_a_call_is_the_endpoint() {
    let Run { endpoint, calls, .. } = run(Error::LeaderChanged, "get k").await;
    assert_eq!(calls[0].authority().unwrap().as_str(), endpoint);
}

#[tokio::test]
async fn requests_are_sent_again_after_permissions_changed() {
    for command in ["put k v", "del k", "get k", "get k --stream", "lease grant 5", "role add r"] {
        let Run { result, calls, .. } = run(Error::AuthOldRevision, command).await;
        assert_eq!((result.err(), calls.len()), (None, 2), "{command}");
    }
    let Run { result, .. } = run(Error::AuthOldRevision, "put k v --auth-jwt-token=t").await;
    assert_eq!(result, Err(Failure::error(Error::AuthOldRevision.message())));
}
