//! Converts gRPC messages to JSON as their bytes arrive, so that a large one is never in memory as a whole.
//!
//! Any run of a protobuf message's fields is a valid message of the same type.

use bytes::{Buf, Bytes};
use prost::encoding::{DecodeContext, decode_key, decode_varint, skip_field};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor};
use tonic::Status;

use super::call::PREFIX_BYTES;
use super::json;

pub(super) struct Transcoder {
    kind: MessageDescriptor,
    /// The text before and after each message.
    frame: [&'static str; 2],
    unread: Bytes,
    /// The message that is being converted, and its nested messages down to the current field.
    open: Vec<Object>,
}

struct Object {
    kind: MessageDescriptor,
    unread_bytes: usize,
    /// The next bytes may continue this field, if it is a list.
    last: Option<FieldDescriptor>,
}

impl Transcoder {
    pub(super) fn new(kind: MessageDescriptor, frame: [&'static str; 2]) -> Self {
        Self { kind, frame, unread: Bytes::new(), open: Vec::new() }
    }

    pub(super) fn push(&mut self, data: Bytes) {
        self.unread =
            if self.unread.is_empty() { data } else { [&self.unread[..], &data].concat().into() };
    }

    /// At most this many bytes are converted next.
    pub(super) fn next_bytes(&self) -> usize {
        let length = self.length().filter(|_| !self.is_within_message());
        self.unread.len().min(length.unwrap_or(usize::MAX))
    }

    pub(super) fn is_within_message(&self) -> bool {
        !self.open.is_empty()
    }

    fn length(&self) -> Option<usize> {
        Some(self.unread.get(1..PREFIX_BYTES)?.get_u32() as usize)
    }

    /// Converts what has arrived, up to the end of a message. The text is empty if more bytes are needed.
    pub(super) fn next(&mut self) -> Result<Vec<u8>, Status> {
        let mut text = Vec::new();
        if !self.is_within_message()
            && let Some(unread_bytes) = self.length()
        {
            self.unread.advance(PREFIX_BYTES);
            self.open.push(Object { kind: self.kind.clone(), unread_bytes, last: None });
            text.extend(self.frame[0].as_bytes());
        }
        while let Some(object) = self.open.last_mut() {
            object.write_complete_fields(&mut self.unread, &mut text)?;
            if object.unread_bytes == 0 {
                text.extend(object.end().as_bytes());
                self.open.pop();
                text.extend(if self.is_within_message() { "" } else { self.frame[1] }.as_bytes());
            } else if let Some(nested) = object.enter_field(&mut self.unread, &mut text) {
                self.open.push(nested);
            } else {
                break;
            }
        }
        if text.is_empty() || self.unread.is_empty() {
            // This frees the frame's charge, for which the producer of the next frame may be waiting.
            self.unread = Bytes::copy_from_slice(&self.unread);
        }
        Ok(text)
    }
}

impl Object {
    fn write_complete_fields(
        &mut self,
        unread: &mut Bytes,
        text: &mut Vec<u8>,
    ) -> Result<(), Status> {
        let bytes = if unread.len() < self.unread_bytes {
            complete_bytes(unread)
        } else {
            self.unread_bytes
        };
        self.unread_bytes -= bytes;
        let fields = DynamicMessage::decode(self.kind.clone(), unread.split_to(bytes));
        let fields = fields.map_err(|error| Status::internal(error.to_string()))?;
        let Some((first, _)) = fields.fields().next() else { return Ok(()) };
        self.begin(&first, text);
        self.last = fields.fields().last().map(|(field, _)| field);
        let (object, name_bytes) = (json::write(&fields)?, r#"{"":"#.len() + first.name().len());
        text.extend(
            &object[name_bytes + usize::from(first.is_list())..object.len() - self.end().len()],
        );
        Ok(())
    }

    /// Opens the incomplete next field, if it is a message whose length has arrived.
    fn enter_field(&mut self, unread: &mut Bytes, text: &mut Vec<u8>) -> Option<Self> {
        let mut rest = unread.clone();
        let field = self.kind.get_field(decode_key(&mut rest).ok()?.0)?;
        let kind = field.kind().as_message()?.clone();
        let unread_bytes = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
        self.unread_bytes =
            self.unread_bytes.checked_sub(unread.len() - rest.len() + unread_bytes)?;
        *unread = rest;
        self.begin(&field, text);
        self.last = Some(field);
        Some(Self { kind, unread_bytes, last: None })
    }

    /// Writes what comes before the next value of `field`.
    fn begin(&self, field: &FieldDescriptor, text: &mut Vec<u8>) {
        let link = match &self.last {
            Some(last) if last == field => return text.push(b','),
            Some(last) if last.is_list() => "],",
            Some(_) => ",",
            None => "{",
        };
        let list = if field.is_list() { "[" } else { "" };
        text.extend([link, "\"", field.name(), "\":", list].into_iter().flat_map(str::bytes));
    }

    fn end(&self) -> &'static str {
        self.last.as_ref().map_or("{}", |last| if last.is_list() { "]}" } else { "}" })
    }
}

/// The size of the complete fields with which `data` begins.
fn complete_bytes(data: &[u8]) -> usize {
    let (mut rest, mut complete) = (data, 0);
    while let Ok((field, kind)) = decode_key(&mut rest)
        && skip_field(kind, field, &mut rest, DecodeContext::default()).is_ok()
    {
        complete = data.len() - rest.len();
    }
    complete
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use prost::Message;

    use super::super::call::framed;
    use super::*;
    use crate::txn_reply::tests::transactions;

    proptest! {
        #[test]
        fn the_json_does_not_depend_on_the_frames(
            messages in vec(transactions(150), 1..4),
            frame_bytes in prop_oneof![1..40usize, 40..2000usize],
        ) {
            let kind = super::super::methods::find("/v3/kv/txn").unwrap().output();
            let (mut sent, mut expected, mut joined) = (Vec::new(), Vec::new(), Vec::new());
            for message in messages.iter().map(Message::encode_to_vec) {
                let whole = DynamicMessage::decode(kind.clone(), &message[..]).unwrap();
                expected.extend([b"<", &json::write(&whole).unwrap()[..], b">"].concat());
                sent.extend(framed(&message));
            }
            let mut transcoder = Transcoder::new(kind, ["<", ">"]);
            for frame in sent.chunks(frame_bytes) {
                transcoder.push(Bytes::copy_from_slice(frame));
                while let [most @ .., last] = &transcoder.next().unwrap()[..] {
                    prop_assert!(!most.contains(&b'>'));
                    joined.extend(most.iter().chain([last]));
                }
            }
            prop_assert_eq!(String::from_utf8(joined), String::from_utf8(expected));
        }
    }
}
