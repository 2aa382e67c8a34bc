//! Invalid gRPC or HTTP/2 ends its stream or connection and affects no other client.

use detcd_api::etcdserverpb::{PutRequest, RangeRequest, WatchCreateRequest, WatchRequest};
use detcd_transport::Channel;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, Full};
use openraft_rt::AsyncRuntime;
use tonic::Code;
use tonic::body::Body;
use tower_service::Service;

use crate::http2::{after_preface, frame, has_ended, headers, open};
use crate::world::{R, SECOND, api, with_member};

/// Sends `body` as it is and returns the gRPC status of the response.
async fn send(channel: &Channel, path: &str, body: Vec<u8>) -> Code {
    let request = http::Request::post(format!("http://member{path}"))
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Body::new(Full::from(body)))
        .expect("the request is valid");
    let response = channel.clone().call(request).await.expect("the connection lives");
    let (parts, body) = response.into_parts();
    for name in ["date", "content-length"] {
        assert!(!parts.headers.contains_key(name), "{name} is no field of gRPC: {parts:?}");
    }
    let body = R::timeout(SECOND, body.collect()).await.expect("it ends").expect("it arrives");
    let trailers = body.trailers().cloned().unwrap_or_default();
    let status = parts.headers.get("grpc-status").or_else(|| trailers.get("grpc-status"));
    let status = status.expect("the response has a grpc-status").as_bytes();
    Code::from_bytes(status)
}

/// Frames `content` as a gRPC message with an arbitrary, possibly invalid, compression flag and length.
fn message(compressed: u8, length: u32, content: &[u8]) -> Vec<u8> {
    [&[compressed][..], &length.to_be_bytes(), content].concat()
}

#[test]
fn a_malformed_message_ends_its_stream_and_no_other() {
    with_member(async |host| {
        let channel = host.connect(1, SECOND).await.expect("it listens");
        let create = WatchRequest::from(WatchCreateRequest::key("k"));
        let requests = stream::iter([create]).chain(stream::pending());
        let mut watch =
            api(&channel).watch().watch(requests).await.expect("the member serves").into_inner();
        assert!(watch.message().await.expect("the stream works").expect("it is created").created);
        let malformed = [
            ("no protobuf", Code::Internal, message(0, 3, &[0xff; 3])),
            ("a length inside that is too long", Code::Internal, message(0, 3, &[0x0a, 9, 1])),
            ("less than was promised", Code::Internal, message(0, 10, &[0; 3])),
            ("half a header", Code::Internal, vec![0, 0]),
            ("nothing", Code::Unknown, Vec::new()),
            ("compressed by nobody knows what", Code::Internal, message(1, 2, &[0; 2])),
            ("an unknown form", Code::Internal, message(7, 2, &[0; 2])),
            ("4 GiB", Code::ResourceExhausted, message(0, u32::MAX, &[0; 9])),
        ];
        for path in ["/etcdserverpb.KV/Put", "/etcdserverpb.KV/Range", "/etcdserverpb.KV/Txn"] {
            for (what, code, body) in &malformed {
                assert_eq!(send(&channel, path, body.clone()).await, *code, "{what} to {path}");
            }
        }
        for path in ["/etcdserverpb.Watch/Watch", "/etcdserverpb.Lease/LeaseKeepAlive"] {
            let code = send(&channel, path, message(0, 3, &[0xff; 3])).await;
            assert_eq!(code, Code::Internal, "{path}");
        }
        for path in ["/etcdserverpb.KV/Nothing", "/nobody.Knows/It", "/nothing"] {
            let unknown = send(&channel, path, message(0, 0, &[])).await;
            assert_eq!(unknown, Code::Unimplemented, "{path}");
        }
        // The malformed requests all used this connection. A put and the open watch must still work on it.
        api(&channel).kv().put(PutRequest::new("k", "")).await.expect("the member serves");
        let told = watch.message().await.expect("the stream works").expect("the stream is open");
        assert_eq!(told.events.len(), 1);
    });
}

/// Invalid frames, for a connection that began with a valid preface and valid settings.
fn nonsense() -> Vec<(&'static str, Vec<u8>)> {
    let mut trickle = headers(1);
    // Without the flag END_HEADERS, the ping interrupts an unfinished block of headers.
    trickle[4] = 0;
    trickle.extend(frame(6, 0, 0, &[0; 8]));
    let mut huge = vec![0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1];
    huge.extend([0; 100]);
    vec![
        ("data on no stream", frame(0, 0, 0, b"data")),
        ("data on a stream that never was", frame(0, 0, 5, b"data")),
        ("headers on an even stream", frame(1, 4, 2, &headers(1)[9..])),
        ("headers that cannot be read", frame(1, 4, 1, &[0xff; 9])),
        ("half a ping", frame(6, 0, 0, &[0; 4])),
        ("a ping on a stream", frame(6, 0, 1, &[0; 8])),
        ("half a setting", frame(4, 0, 0, &[0; 5])),
        ("a window that grows by nothing", frame(8, 0, 0, &[0; 4])),
        ("a window that grows too large", frame(8, 0, 0, &[0x7f, 0xff, 0xff, 0xff]).repeat(2)),
        ("more headers of none", frame(9, 4, 1, b"")),
        ("a reset of no stream", frame(3, 0, 0, &[0; 4])),
        ("a push", frame(5, 4, 1, &[0; 8])),
        ("headers cut by something else", trickle),
        ("a frame of 16 MiB", huge),
    ]
}

#[test]
fn a_malformed_frame_ends_its_connection_and_no_other() {
    with_member(async |host| {
        let channel = host.connect(1, SECOND).await.expect("it listens");
        for (what, bytes) in nonsense() {
            let mut connection = open(host.host(), 2379, &after_preface(&bytes)).await;
            assert!(has_ended(&mut connection).await, "{what} was accepted");
            api(&channel).kv().range(RangeRequest::key("k")).await.expect("others are served");
        }
        // Frames of unknown types are ignored, because later versions may add types.
        let unknown = after_preface(&frame(0xfa, 0xff, 9, b"new"));
        let mut connection = open(host.host(), 2379, &unknown).await;
        assert!(!has_ended(&mut connection).await, "an unknown frame closed the connection");
    });
}
