//! Reads the JSON values in the body of a request.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use detcd_runtime::Runtime;
use http_body_util::BodyExt;
use tonic::Status;
use tonic::body::Body;

use super::body_size::Share;

/// Timeout for receiving one request. Idle time between the requests of a stream is not limited.
const ARRIVAL_LIMIT: Duration = Duration::from_secs(60);

pub(super) async fn whole<R: Runtime>(mut body: Body, share: &mut Share) -> Result<Bytes, Status> {
    let reading = async move {
        let mut buffer = BytesMut::new();
        while let Some(frame) = body.frame().await {
            let incomplete =
                |error| Status::cancelled(format!("the request is incomplete: {error}"));
            if let Ok(data) = frame.map_err(incomplete)?.into_data() {
                share.resize(buffer.len() + data.len()).await?;
                buffer.extend_from_slice(&data);
            }
        }
        share.settle(buffer.len());
        Ok(buffer.freeze())
    };
    R::timeout(ARRIVAL_LIMIT, reading).await.map_err(|_| too_slow())?
}

fn too_slow() -> Status {
    Status::deadline_exceeded(format!("the request did not arrive within {ARRIVAL_LIMIT:?}"))
}

/// Splits a streaming body into JSON values, and yields each one as soon as it is complete.
pub(super) struct Values {
    body: Body,
    share: Share,
    /// Bytes that were received but not yet returned as a value.
    buffer: BytesMut,
    object: Object,
}

/// The state of the scanner that finds the end of the current JSON object.
#[derive(Debug, Default)]
struct Object {
    bytes: usize,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

/// Whether a byte continues the current JSON object, ends it, or shows that the input is not an object.
#[derive(Debug, PartialEq, Eq)]
enum Part {
    Inner,
    Last,
    NotObject,
}

impl Object {
    fn take(&mut self, byte: u8) -> Part {
        self.bytes += 1;
        match byte {
            _ if self.is_escaped => self.is_escaped = false,
            b'\\' if self.is_in_string => self.is_escaped = true,
            b'"' if self.depth > 0 => self.is_in_string = !self.is_in_string,
            _ if self.is_in_string => {}
            b'{' | b'[' => self.depth += 1,
            b'}' | b']' if self.depth > 0 => {
                self.depth -= 1;
                if self.depth == 0 {
                    return Part::Last;
                }
            }
            b' ' | b'\t' | b'\r' | b'\n' => {}
            _ if self.depth == 0 => return Part::NotObject,
            _ => {}
        }
        Part::Inner
    }
}

impl Values {
    pub(super) fn new(body: Body, share: Share) -> Self {
        Self { body, share, buffer: BytesMut::new(), object: Object::default() }
    }

    /// Returns the next JSON value, or `None` at the end of the body. Input that is not an object is returned too, so
    /// that the parser reports the right error for it.
    pub(super) async fn next<R: Runtime>(&mut self) -> Result<Option<Bytes>, Status> {
        while self.buffer.trim_ascii().is_empty() {
            self.buffer = BytesMut::new();
            if !self.receive().await? {
                return Ok(None);
            }
        }
        R::timeout(ARRIVAL_LIMIT, self.complete_value()).await.map_err(|_| too_slow())?.map(Some)
    }

    async fn complete_value(&mut self) -> Result<Bytes, Status> {
        loop {
            while let Some(byte) = self.buffer.get(self.object.bytes) {
                match self.object.take(*byte) {
                    Part::Inner => {}
                    Part::Last => {
                        let bytes = std::mem::take(&mut self.object).bytes;
                        let value = self.buffer.split_to(bytes).freeze();
                        if self.buffer.len() < bytes {
                            // `value` and the remaining bytes share one allocation. Copy the remaining bytes, so that
                            // the large allocation is freed when `value` is dropped.
                            self.buffer = BytesMut::from(&self.buffer[..]);
                        }
                        return Ok(value);
                    }
                    Part::NotObject => return Ok(self.rest()),
                }
            }
            if !self.receive().await? {
                return Ok(self.rest());
            }
        }
    }

    /// Appends the next frame to the buffer. Returns false at the end of the body.
    async fn receive(&mut self) -> Result<bool, Status> {
        self.share.resize(self.buffer.len()).await?;
        let Some(frame) = self.body.frame().await else { return Ok(false) };
        if let Ok(data) = frame?.into_data() {
            self.buffer.extend_from_slice(&data);
        }
        Ok(true)
    }

    fn rest(&mut self) -> Bytes {
        self.object = Object::default();
        self.buffer.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;
    use futures_util::stream;
    use http_body_util::StreamBody;

    use super::*;

    /// Returns the values of a body that arrives in `pieces`.
    async fn values(pieces: &[&'static str], bytes_max: usize) -> Result<Vec<String>, Status> {
        let frames = pieces.iter().map(|piece| {
            Ok::<_, Status>(http_body::Frame::data(Bytes::from_static(piece.as_bytes())))
        });
        let body = Body::new(StreamBody::new(stream::iter(frames.collect::<Vec<_>>())));
        let mut values = Values::new(body, Share::new(Default::default(), bytes_max));
        let mut found = Vec::new();
        while let Some(value) = values.next::<TokioRuntime>().await? {
            found.push(String::from_utf8(value.to_vec()).unwrap().trim().to_owned());
        }
        Ok(found)
    }

    #[tokio::test]
    async fn values_are_found_wherever_the_body_is_cut() {
        let pieces = [r#"{"a":"}\"#, r#""{","#, r#""b":{}}{"#, "} \n", r#"{"c":[1]}"#, " "];
        let found = values(&pieces, 100).await.unwrap();
        assert_eq!(found, [r#"{"a":"}\"{","b":{}}"#, "{}", r#"{"c":[1]}"#]);
    }

    #[tokio::test]
    async fn input_that_is_not_an_object_is_passed_to_the_parser() {
        assert_eq!(values(&["5 {}"], 100).await.unwrap(), ["5 {}"]);
        assert_eq!(values(&[r#"{"a""#], 100).await.unwrap(), [r#"{"a""#]);
        assert!(values(&["", " "], 100).await.unwrap().is_empty());
    }

    #[tokio::test]
    async fn the_size_limit_applies_to_each_value_not_to_the_stream() {
        let endless = ["{\"a\":\"", "0123456789", "0123456789", "0123456789"];
        let refused = values(&endless, 20).await.unwrap_err();
        assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
        assert_eq!(values(&["{\"a\":1}"; 9], 20).await.unwrap().len(), 9);
    }
}
