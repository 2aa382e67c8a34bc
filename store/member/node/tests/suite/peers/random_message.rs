//! Draws any protobuf message from its descriptor, so a new field is drawn too.

use prost::Message;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, Value};
use sim::random::dice::Dice;

const KEYS: [&[u8]; 5] = [b"a", b"a", b"b", b"\0", b"\xff"];
const NUMBERS: [i64; 9] = [1, 1, 2, 3, 60, -1, 1 << 40, i64::MAX, i64::MIN];
/// No text is a valid URL, so nobody dials one.
const TEXTS: [&str; 5] = ["ann", "ann", "root", "3.5", "\"\n\u{1F600}"];

/// The name of a field, and a number that it has had.
pub(crate) type Known = (String, u64);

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

/// Most numbers are near a known one, because a member refuses other numbers early.
pub(crate) fn draw(
    kind: &MessageDescriptor,
    known: &[Known],
    depth: u8,
    dice: &mut Dice,
) -> DynamicMessage {
    let (mut message, density) = (DynamicMessage::new(kind.clone()), *dice.pick(&[10, 40, 80]));
    let chosen =
        Vec::from_iter(kind.oneofs().map(|it| dice.pick(&Vec::from_iter(it.fields())).clone()));
    for field in kind.fields() {
        let percent = match (field.name(), field.kind()) {
            (_, Kind::Message(_)) if depth >= 5 => 0,
            _ if field.containing_oneof().is_some() => 98 * u64::from(chosen.contains(&field)),
            (name, _) if known.iter().any(|(it, _)| it == name) => 97,
            ("key" | "command" | "name" | "user" | "role" | "ttl", _) => 97,
            (_, Kind::Message(_)) => 80,
            _ => density,
        };
        if dice.percent(percent) {
            let count = if field.is_list() { dice.between(1..=2) } else { 1 };
            let mut values = Vec::from_iter((0..count).map(|_| value(&field, known, depth, dice)));
            message.set_field(
                &field,
                if field.is_list() { Value::List(values) } else { values.remove(0) },
            );
        }
    }
    message
}

fn value(field: &FieldDescriptor, known: &[Known], depth: u8, dice: &mut Dice) -> Value {
    let near = Vec::from_iter(known.iter().filter(|(name, _)| name == field.name()));
    let errors: &[i64] =
        if ["term", "index"].contains(&field.name()) { &[-1, 0, 0, 1, 2] } else { &[0] };
    let number = match !near.is_empty() && dice.percent(94) {
        true => dice.pick(&near).1.cast_signed().wrapping_add(*dice.pick(errors)),
        false => *dice.pick(&NUMBERS),
    };
    match field.kind() {
        Kind::Message(kind) => Value::Message(draw(&kind, known, depth + 1, dice)),
        // Random bytes would fail to decode.
        Kind::Bytes if field.name() == "command" => {
            let kind = field.parent_pool().get_message_by_name("detcd.peer.v1.Command").unwrap();
            Value::Bytes(draw(&kind, known, 0, dice).encode_to_vec().into())
        }
        Kind::Bytes => Value::Bytes(dice.pick(&KEYS).to_vec().into()),
        Kind::String => Value::String((*dice.pick(&TEXTS)).to_owned()),
        Kind::Enum(_) if dice.percent(4) => Value::EnumNumber(99),
        Kind::Enum(kind) => Value::EnumNumber(dice.pick(&Vec::from_iter(kind.values())).number()),
        Kind::Bool => Value::Bool(true),
        Kind::Int64 | Kind::Sint64 => Value::I64(number),
        Kind::Uint32 => Value::U32(number as u32),
        _ => Value::U64(number.cast_unsigned()),
    }
}
