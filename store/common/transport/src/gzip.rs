//! Compresses the responses of calls whose requests are compressed.
//!
//! A message begins with its length, so only a whole message can be compressed. gRPC lets each message do without.

use std::future::poll_fn;
use std::io::{self, Write as _};
use std::task::Poll;

use bytes::BufMut;
use flate2::Compression;
use flate2::write::GzEncoder;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use tonic::Status;
use tonic::codec::CompressionEncoding;
use tonic::metadata::{GRPC_CONTENT_TYPE, MetadataMap};

/// Compressing this much takes about a millisecond.
const PIECE_BYTES: usize = 32 << 10;
pub(super) const ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");

pub(super) fn of_request(headers: &HeaderMap) -> Result<Option<CompressionEncoding>, Status> {
    match headers.get(ENCODING).map(HeaderValue::as_bytes) {
        None | Some(b"identity") => Ok(None),
        Some(b"gzip") => Ok(Some(CompressionEncoding::Gzip)),
        Some(other) => Err(Status::unimplemented(format!(
            "grpc: Decompressor is not installed for grpc-encoding \"{}\"",
            String::from_utf8_lossy(other)
        ))),
    }
}

pub(super) fn response_headers(metadata: MetadataMap, is_gzip: bool) -> HeaderMap {
    let mut headers = metadata.into_headers();
    headers.insert(header::CONTENT_TYPE, GRPC_CONTENT_TYPE);
    if is_gzip {
        headers.insert(ENCODING, HeaderValue::from_static("gzip"));
    }
    headers
}

/// Appends a compressed message with its prefix.
pub(super) fn append(message: &[u8], out: &mut Vec<u8>) -> Result<(), Status> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(message)?;
    finish(encoder, out)
}

/// Like [`append`], but lets the connection's other calls run between pieces.
pub(super) async fn append_in_pieces(message: &[u8], out: &mut Vec<u8>) -> Result<(), Status> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    let mut pieces = message.chunks(PIECE_BYTES).peekable();
    poll_fn(|task| {
        encoder.write_all(pieces.next().unwrap_or_default())?;
        if pieces.peek().is_none() {
            return Poll::Ready(io::Result::Ok(()));
        }
        task.waker().wake_by_ref();
        Poll::Pending
    })
    .await?;
    finish(encoder, out)
}

fn finish(encoder: GzEncoder<Vec<u8>>, out: &mut Vec<u8>) -> Result<(), Status> {
    let compressed = encoder.finish()?;
    out.put_u8(1);
    out.put_u32(super::reply::checked_length(compressed.len(), usize::MAX)?);
    out.put_slice(&compressed);
    Ok(())
}
