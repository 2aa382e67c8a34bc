//! Converts a large response part by part, so that neither the message nor its JSON is in memory as a whole.
//!
//! Any run of a protobuf message's fields is a valid message of the same type.

use bytes::{Buf, Bytes, BytesMut};
use http_body::Frame;
use http_body_util::BodyExt;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost_reflect::DynamicMessage;
use tonic::Status;
use tonic::body::Body;

use super::call::{PREFIX_BYTES, framed};
use super::json;

/// Marks a call whose response must be passed through [`split`].
#[derive(Debug, Clone, Copy)]
pub(crate) struct InParts;

/// Turns the body of a unary response into a stream of messages, one for each frame.
pub(crate) fn split(body: Body) -> Body {
    let mut splitter = Splitter::default();
    Body::new(
        body.map_frame(move |frame: Frame<Bytes>| frame.map_data(|data| splitter.push(&data))),
    )
}

#[derive(Default)]
struct Splitter {
    buffer: BytesMut,
    has_begun: bool,
}

impl Splitter {
    /// Returns a gRPC message with the fields that are complete now.
    fn push(&mut self, data: &[u8]) -> Bytes {
        self.buffer.extend_from_slice(data);
        if !self.has_begun {
            if self.buffer.len() < PREFIX_BYTES {
                return Bytes::new();
            }
            self.buffer.advance(PREFIX_BYTES);
            self.has_begun = true;
        }
        let (mut rest, mut complete) = (&self.buffer[..], 0);
        while let Ok((field, kind)) = decode_key(&mut rest)
            && skip_field(kind, field, &mut rest, DecodeContext::default()).is_ok()
        {
            complete = self.buffer.len() - rest.len();
        }
        let message = framed(&self.buffer[..complete]);
        self.buffer = self.buffer[complete..].into();
        message
    }
}

/// Writes the parts as one JSON object.
#[derive(Default)]
pub(super) struct Joiner {
    /// The number of the last field, and whether it is a list. The next part may continue that list.
    last: Option<(u32, bool)>,
}

impl Joiner {
    pub(super) fn push(&mut self, part: &DynamicMessage) -> Result<Bytes, Status> {
        let (Some((first, _)), Some((last, _))) = (part.fields().next(), part.fields().last())
        else {
            return Ok(Bytes::new());
        };
        let (skipped, link) = match self.last {
            None => (0, ""),
            Some((field, true)) if field == first.number() => {
                (first.name().len() + r#"{"":["#.len(), ",")
            }
            Some((_, true)) => (1, "],"),
            Some((_, false)) => (1, ","),
        };
        self.last = Some((last.number(), last.is_list()));
        let object = json::write(part)?;
        Ok([link.as_bytes(), &object[skipped..object.len() - self.end().len()]].concat().into())
    }

    pub(super) fn end(&self) -> &'static str {
        match self.last {
            None => "{}",
            Some((_, true)) => "]}",
            Some((_, false)) => "}",
        }
    }
}

#[cfg(test)]
mod tests {
    use detcd_api::etcdserverpb::{RangeResponse, ResponseHeader};
    use detcd_api::mvccpb::KeyValue;
    use proptest::prelude::*;
    use prost::Message;

    use super::*;

    proptest! {
        #[test]
        fn the_json_does_not_depend_on_the_frames(
            keys in 0..5usize, has_header: bool, more: bool, count in 0..2i64, frame_bytes in 1..40usize,
        ) {
            let kvs = vec![KeyValue { key: "key".into(), ..KeyValue::default() }; keys];
            let header = has_header.then(ResponseHeader::default);
            let message = RangeResponse { header, kvs, more, count }.encode_to_vec();
            let kind = super::super::methods::find("/v3/kv/range").unwrap().output();
            let decode = |bytes: &[u8]| DynamicMessage::decode(kind.clone(), bytes).unwrap();
            let (mut splitter, mut joiner, mut joined) = (Splitter::default(), Joiner::default(), Vec::new());
            for frame in [&[0; PREFIX_BYTES], &message[..]].concat().chunks(frame_bytes) {
                if let Some(part) = splitter.push(frame).get(PREFIX_BYTES..) {
                    joined.extend(joiner.push(&decode(part)).unwrap());
                }
            }
            joined.extend(joiner.end().as_bytes());
            prop_assert_eq!(joined, json::write(&decode(&message)).unwrap());
        }
    }
}
