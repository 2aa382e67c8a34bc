//! Draws any protobuf message from its descriptor. Nobody chooses the fields, so a new field is drawn too.
//!
//! Values come from small sets, so that requests refer to the same keys, leases, users and roles.

use std::borrow::Cow;

use bytes::Bytes;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};

use crate::dice::Dice;

const DEPTH_MAX: u64 = 5;
const KEYS: [&[u8]; 8] = [b"a", b"a", b"b", b"a/b", b"k0000", b"\0", b"\xff", b"\xff\xff\0"];
const STORED_VALUES: [&[u8]; 6] =
    [b"1", b"2", b"3", b"18446744073709551615", b"a=http://a:1", b"\xff"];
const NUMBERS: [i64; 10] = [1, 1, 2, 2, 3, 60, -1, 1 << 40, i64::MAX, i64::MIN];
pub(crate) const USER: &str = "ann";
pub(crate) const PASSWORD: &str = "secret";

/// `revision` is the cluster's current one.
pub(crate) fn draw(kind: &MessageDescriptor, revision: i64, dice: &mut Dice) -> DynamicMessage {
    Generator { revision, known: &[], dice }.message(kind, 0)
}

/// The name of a field, and a number that it has had.
pub(crate) type Known = (String, u64);

/// Draws a message of the peer protocol. Most of its numbers are near a known one, because a member refuses other
/// numbers early.
pub(crate) fn draw_near(
    kind: &MessageDescriptor,
    known: &[Known],
    dice: &mut Dice,
) -> DynamicMessage {
    Generator { revision: 2, known, dice }.message(kind, 0)
}

/// The unsigned numbers in a message, and in the messages within it.
pub(crate) fn numbers_in(message: &DynamicMessage) -> Vec<Known> {
    let mut numbers = Vec::new();
    for (field, value) in message.fields() {
        for value in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            numbers.extend(value.as_u64().map(|number| (field.name().to_owned(), number)));
            numbers.extend(value.as_message().into_iter().flat_map(numbers_in));
        }
    }
    numbers
}

/// Gives `to` the key range of `from`, so that both requests concern the same keys.
pub(crate) fn copy_range(from: &DynamicMessage, to: &mut DynamicMessage) {
    let mut from = from.clone();
    if let (Some(from), Some(to)) = (with_key(&mut from), with_key(to)) {
        for name in ["key", "range_end"] {
            let value =
                from.get_field_by_name(name).map_or(Value::Bytes(Bytes::new()), Cow::into_owned);
            // A put has no range end.
            let _ = to.try_set_field_by_name(name, value);
        }
    }
}

/// The message itself, or the first message in it, that has a key.
fn with_key(message: &mut DynamicMessage) -> Option<&mut DynamicMessage> {
    if message.has_field_by_name("key") {
        return Some(message);
    }
    message.fields_mut().find_map(|(_, value)| with_key(value.as_message_mut()?))
}

struct Generator<'a> {
    revision: i64,
    known: &'a [Known],
    dice: &'a mut Dice,
}

impl Generator<'_> {
    fn message(&mut self, kind: &MessageDescriptor, depth: u64) -> DynamicMessage {
        let mut message = DynamicMessage::new(kind.clone());
        // Most options make a request invalid or hide its effect, so many messages have few of them.
        let density = *self.dice.pick(&[5, 20, 60]);
        let chosen: Vec<FieldDescriptor> = kind
            .oneofs()
            .map(|oneof| self.dice.pick(&oneof.fields().collect::<Vec<_>>()).clone())
            .collect();
        for field in kind.fields() {
            let is_message = field.kind().as_message().is_some();
            let percent = match field.name() {
                _ if is_message && depth >= DEPTH_MAX => 0,
                _ if field.containing_oneof().is_some() => 98 * u64::from(chosen.contains(&field)),
                "key" | "name" | "user" | "role" | "ID" | "password" | "perm" => 97,
                "value" if kind.name() == "KeyValue" => 90,
                name if self.known.iter().any(|(known, _)| known == name) => 97,
                "committed" | "granted" | "range_end" | "permType" => 60,
                "vote" | "log_id" | "prev_log_id" | "outcome" | "id" | "ttl" | "remaining_ttl" => {
                    90
                }
                _ if is_message => 70,
                _ => density,
            };
            if self.dice.percent(percent) {
                let count = if field.is_list() { self.dice.between(1..=2) } else { 1 };
                let mut values: Vec<_> = (0..count).map(|_| self.value(&field, depth)).collect();
                let value = if field.is_list() { Value::List(values) } else { values.remove(0) };
                message.set_field(&field, value);
            }
        }
        message
    }

    fn value(&mut self, field: &FieldDescriptor, depth: u64) -> Value {
        match field.kind() {
            Kind::Message(kind) => Value::Message(self.message(&kind, depth + 1)),
            Kind::Enum(kind) => {
                let numbers: Vec<i32> = kind.values().map(|value| value.number()).collect();
                Value::EnumNumber(if self.dice.percent(4) { 99 } else { *self.dice.pick(&numbers) })
            }
            Kind::Bool => Value::Bool(true),
            // The discovery service stores the size of a cluster and its founders as text.
            Kind::Bytes if field.full_name() == "mvccpb.KeyValue.value" => {
                Value::Bytes(Bytes::from_static(self.dice.pick::<&[u8]>(&STORED_VALUES)))
            }
            Kind::Bytes => Value::Bytes(Bytes::from_static(self.dice.pick::<&[u8]>(&KEYS))),
            Kind::String => Value::String(self.text(field.name()).to_owned()),
            Kind::Int64 | Kind::Sint64 => Value::I64(self.number(field.name())),
            Kind::Uint64 => Value::U64(self.number(field.name()).cast_unsigned()),
            Kind::Uint32 => Value::U32(self.number(field.name()) as u32),
            other => unreachable!("no message has a field of the kind {other:?}"),
        }
    }

    fn number(&mut self, field: &str) -> i64 {
        let known: Vec<_> = self.known.iter().filter(|(name, _)| name == field).collect();
        match field {
            _ if !known.is_empty() && self.dice.percent(94) => {
                let errors: &[i64] = if ["term", "index"].contains(&field) {
                    &[-2, -1, 0, 0, 0, 1, 2]
                } else {
                    &[0]
                };
                self.dice.pick(&known).1.cast_signed().wrapping_add(*self.dice.pick(errors))
            }
            "ID" | "lease" if self.dice.percent(60) => 1,
            _ if field.ends_with("revision") && self.dice.percent(60) => {
                self.revision + self.dice.pick(&[-2, -1, 0, 1])
            }
            _ => *self.dice.pick(&NUMBERS),
        }
    }

    /// No text is a valid URL, so the members stay the same.
    fn text(&mut self, field: &str) -> &'static str {
        let choices: &[&str] = match field {
            "password" => &[PASSWORD, PASSWORD, "\u{0}\u{e9}"],
            "version" => &["3.5", "3.6", "3.7.0", "x"],
            _ => &[USER, USER, USER, "root", "\"\n\u{1F600}"],
        };
        self.dice.pick::<&str>(choices)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use sim::Streams;
    use sim::random::Stream;

    use super::*;
    use crate::workload::methods::METHODS;

    fn declared(kind: &MessageDescriptor, names: &mut BTreeSet<String>) {
        for field in kind.fields() {
            if names.insert(field.full_name().to_owned())
                && let Kind::Message(inner) = field.kind()
            {
                declared(&inner, names);
            }
        }
    }

    fn strike_off(message: &DynamicMessage, names: &mut BTreeSet<String>) {
        for (field, value) in message.fields() {
            names.remove(field.full_name());
            let values = value.as_list().unwrap_or(std::slice::from_ref(value));
            values.iter().filter_map(Value::as_message).for_each(|it| strike_off(it, names));
        }
    }

    #[test]
    fn every_field_of_every_method_is_drawn() {
        let (mut missing, mut dice) =
            (BTreeSet::new(), Dice::new(Streams::new(1).source(Stream::Workload, "test")));
        METHODS.iter().for_each(|method| declared(&method.input(), &mut missing));
        assert!(missing.contains("v3electionpb.LeaderKey.lease"));
        for method in METHODS.iter().cycle().take(100 * METHODS.len()) {
            strike_off(&draw(&method.input(), 10, &mut dice), &mut missing);
        }
        assert_eq!(missing, BTreeSet::new());
    }
}
