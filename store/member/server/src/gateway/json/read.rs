//! Parses JSON into protobuf messages. The rules and the error texts are those of Go's `protojson`.

use std::collections::BTreeSet;

use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};
use serde::de::IgnoredAny;

use super::cursor::{Cursor, Token};
use super::{scalar, syntax};

/// Maximum nesting depth of messages, the same as in the gRPC services.
const DEPTH_MAX: usize = 100;

/// Reads the first JSON value. Like etcd, ignores text after it, and treats empty input as an empty message.
pub(in crate::gateway) fn read(
    descriptor: &MessageDescriptor,
    json: &[u8],
) -> Result<DynamicMessage, String> {
    let valid = json.utf8_chunks().next().map_or("", |chunk| chunk.valid());
    let text = valid.trim_ascii_start();
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    match values.next() {
        Some(Ok(_)) => {}
        _ if valid.len() < json.len() => {
            return Err(format!("proto: syntax error: invalid UTF-8 after {} bytes", valid.len()));
        }
        None => return Ok(DynamicMessage::new(descriptor.clone())),
        Some(Err(error)) => return Err(syntax::like_go(text, &error)),
    }
    Reader(Cursor::new(&text[..values.byte_offset()])).message(descriptor, DEPTH_MAX)
}

struct Reader<'a>(Cursor<'a>);

impl Reader<'_> {
    /// Parses a message. `depth` is the remaining nesting depth, including this message.
    fn message(
        &mut self,
        descriptor: &MessageDescriptor,
        depth: usize,
    ) -> Result<DynamicMessage, String> {
        let depth = depth.checked_sub(1).ok_or("proto: exceeded max recursion depth")?;
        let begin = self.0.token();
        if begin.text != "{" {
            return Err(self.unexpected(begin));
        }
        let mut message = DynamicMessage::new(descriptor.clone());
        let mut seen = Seen::default();
        let mut is_over = self.0.take('}');
        while !is_over {
            let name = self.0.token();
            let unescaped = scalar::string(name.text).ok_or_else(|| self.unexpected(name))?;
            self.0.take(':');
            let field = descriptor.get_field_by_json_name(&unescaped);
            match field.or_else(|| descriptor.get_field_by_name(&unescaped)) {
                Some(field) => self.field(&mut message, &field, name, &mut seen, depth)?,
                None => self.0.skip(),
            }
            self.0.take(',');
            is_over = self.0.take('}');
        }
        Ok(message)
    }

    fn field(
        &mut self,
        message: &mut DynamicMessage,
        field: &FieldDescriptor,
        name: Token<'_>,
        seen: &mut Seen,
        depth: usize,
    ) -> Result<(), String> {
        if !seen.fields.insert(field.number()) {
            let at = self.0.position(name);
            return Err(format!("proto: ({at}): duplicate field {}", name.text));
        }
        if self.0.take_null() {
            return Ok(());
        }
        if field.is_list() {
            let items = self.list(field, depth)?;
            message.set_field(field, Value::List(items));
            return Ok(());
        }
        if let Some(oneof) = field.containing_oneof()
            && !seen.oneofs.insert(oneof.full_name().to_owned())
        {
            let (at, oneof) = (self.0.position(name), oneof.full_name());
            let name = name.text;
            return Err(format!(
                "proto: ({at}): error parsing {name}, oneof {oneof} is already set"
            ));
        }
        if let Some(value) = self.value(field, depth)? {
            message.set_field(field, value);
        }
        Ok(())
    }

    fn list(&mut self, field: &FieldDescriptor, depth: usize) -> Result<Vec<Value>, String> {
        let begin = self.0.token();
        if begin.text != "[" {
            return Err(self.unexpected(begin));
        }
        let mut items = Vec::new();
        let mut is_over = self.0.take(']');
        while !is_over {
            items.extend(self.value(field, depth)?);
            is_over = !self.0.take(',');
        }
        self.0.take(']');
        Ok(items)
    }

    /// Reads a value. Returns `None` for unknown names of enum values, which are ignored like unknown fields.
    fn value(&mut self, field: &FieldDescriptor, depth: usize) -> Result<Option<Value>, String> {
        let kind = field.kind();
        if let Kind::Message(descriptor) = kind {
            return self.message(&descriptor, depth).map(|message| Some(Value::Message(message)));
        }
        let token = self.0.token();
        scalar::read(&kind, token.text).map_err(|scalar::Invalid| {
            let (at, name, text) = (self.0.position(token), field.json_name(), token.text);
            let kind = match kind {
                Kind::Enum(_) => "enum".to_owned(),
                kind => format!("{kind:?}"),
            };
            format!("proto: ({at}): invalid value for {kind} field {name}: {text}")
        })
    }

    fn unexpected(&self, token: Token<'_>) -> String {
        format!("proto: syntax error ({}): unexpected token {}", self.0.position(token), token.text)
    }
}

/// The fields and oneofs of a message that have been parsed so far, to detect duplicates.
#[derive(Default)]
struct Seen {
    fields: BTreeSet<u32>,
    oneofs: BTreeSet<String>,
}
