//! Serializes messages to JSON. Uses the field names from the `.proto` files and omits default values.

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::{DynamicMessage, Kind, Value};
use serde::ser::{Error as _, SerializeMap};
use serde::{Serialize, Serializer};
use tonic::Status;

pub(in crate::gateway) fn write(message: &DynamicMessage) -> Result<Vec<u8>, Status> {
    serde_json::to_vec(&Message(message)).map_err(|error| Status::internal(error.to_string()))
}

struct Message<'a>(&'a DynamicMessage);

impl Serialize for Message<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        for (field, value) in self.0.fields() {
            object.serialize_entry(field.name(), &Field(&field.kind(), value))?;
        }
        object.end()
    }
}

struct Field<'a>(&'a Kind, &'a Value);

impl Serialize for Field<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self(kind, value) = self;
        match value {
            Value::List(items) => {
                serializer.collect_seq(items.iter().map(|item| Field(kind, item)))
            }
            Value::Message(message) => Message(message).serialize(serializer),
            Value::Bytes(bytes) => serializer.collect_str(&Base64Display::new(bytes, &STANDARD)),
            Value::String(text) => serializer.serialize_str(text),
            Value::Bool(value) => serializer.serialize_bool(*value),
            Value::I32(value) => serializer.serialize_i32(*value),
            Value::U32(value) => serializer.serialize_u32(*value),
            // 64-bit integers are written as strings, because JavaScript would round them.
            Value::I64(value) => serializer.collect_str(value),
            Value::U64(value) => serializer.collect_str(value),
            Value::EnumNumber(number) => match kind {
                Kind::Enum(known) if let Some(value) = known.get_value(*number) => {
                    serializer.serialize_str(value.name())
                }
                _ => serializer.serialize_i32(*number),
            },
            Value::F32(_) | Value::F64(_) | Value::Map(_) => {
                Err(S::Error::custom(format!("no field of the API is {kind:?}")))
            }
        }
    }
}
