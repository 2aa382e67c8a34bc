//! Builds and reads single HTTP/2 frames, so that tests can send traffic that no HTTP/2 library would produce.

use detcd_runtime::{Connection, Network};
use openraft_rt::AsyncRuntime;
use sim::Host;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::world::{R, SECOND};

/// The first bytes that a client sends on a connection.
pub(crate) const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Connects to `port` of the server or member, and sends `bytes`.
pub(crate) async fn open(host: &Host, port: u16, bytes: &[u8]) -> Connection {
    let address = format!("10.0.0.1:{port}");
    let mut connection = host.network().connect(&address).await.expect("it listens");
    connection.write_all(bytes).await.expect("it is open");
    connection
}

/// The preface, an empty SETTINGS frame, and `frames`.
pub(crate) fn after_preface(frames: &[u8]) -> Vec<u8> {
    [&PREFACE[..], &frame(4, 0, 0, &[]), frames].concat()
}

/// The HEADERS frame of a call to /etcdserverpb.Watch/Watch.
pub(crate) fn headers(stream: u32) -> Vec<u8> {
    headers_to(stream, "/etcdserverpb.Watch/Watch")
}

/// The HEADERS frame of a gRPC call. Its fields are HPACK literals without indexing.
pub(crate) fn headers_to(stream: u32, path: &str) -> Vec<u8> {
    let mut block = Vec::new();
    for (name, value) in [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", "member"),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ] {
        block.push(0);
        for text in [name, value] {
            block.push(u8::try_from(text.len()).expect("it is short"));
            block.extend(text.bytes());
        }
    }
    frame(1, 4, stream, &block)
}

pub(crate) fn frame(kind: u8, flags: u8, stream: u32, content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).expect("it is short").to_be_bytes();
    let mut frame = length[1..].to_vec();
    frame.extend([kind, flags]);
    frame.extend(stream.to_be_bytes());
    frame.extend(content);
    frame
}

/// Discards incoming data until the server closes the connection (true) or is silent for a second (false).
pub(crate) async fn has_ended(connection: &mut Connection) -> bool {
    let mut bytes = [0; 1024];
    loop {
        match R::timeout(SECOND, connection.read(&mut bytes)).await {
            Ok(Ok(0) | Err(_)) => return true,
            Ok(Ok(_)) => {}
            Err(_) => return false,
        }
    }
}

/// A gRPC message with its prefix of five bytes, as the content of a DATA frame.
pub(crate) fn message(content: &impl prost::Message) -> Vec<u8> {
    let content = content.encode_to_vec();
    let length = u32::try_from(content.len()).expect("it is short").to_be_bytes();
    [&[0][..], &length, &content].concat()
}

/// Reads frames until `is_last` returns true for the kind, flags, stream and content of a frame. Returns false if the
/// connection ends first.
pub(crate) async fn read_until(
    connection: &mut Connection,
    mut is_last: impl FnMut(u8, u8, u32, &[u8]) -> bool,
) -> bool {
    let mut unread = Vec::new();
    let mut bytes = vec![0; 1 << 16];
    loop {
        while let Some([l0, l1, l2, kind, flags, s0, s1, s2, s3]) = unread.first_chunk().copied() {
            let end = 9 + u32::from_be_bytes([0, l0, l1, l2]) as usize;
            let Some(content) = unread.get(9..end) else { break };
            if is_last(kind, flags, u32::from_be_bytes([s0, s1, s2, s3]), content) {
                return true;
            }
            unread.drain(..end);
        }
        match connection.read(&mut bytes).await {
            Ok(0) | Err(_) => return false,
            Ok(read) => unread.extend(&bytes[..read]),
        }
    }
}
