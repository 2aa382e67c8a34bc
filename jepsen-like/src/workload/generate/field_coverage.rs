//! Compares generated requests with the protobuf descriptors, so that a field of the API cannot stay untested.

use std::collections::BTreeSet;

use prost_reflect::prost::Message as _;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, Value};

use super::tests::generator;
use crate::calls::methods::POOL;
use crate::history::Request;
use crate::workload::{Knowledge, Mix, convert};

/// Adds all fields of a message type and of the types inside it. An enum adds its values except the default.
fn declared(message: &MessageDescriptor, names: &mut BTreeSet<String>) {
    for field in message.fields() {
        if !names.insert(field.full_name().to_owned()) {
            continue;
        }
        match field.kind() {
            Kind::Message(inner) => declared(&inner, names),
            Kind::Enum(values) => {
                let numbers = values.values().map(|value| value.number()).filter(|it| *it != 0);
                names.extend(numbers.map(|number| format!("{}={number}", field.full_name())));
            }
            _ => {}
        }
    }
}

/// Adds the fields and enum values that a message sets.
fn drawn(message: &DynamicMessage, names: &mut BTreeSet<String>) {
    for (field, value) in message.fields() {
        names.insert(field.full_name().to_owned());
        for value in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            match value {
                Value::Message(inner) => drawn(inner, names),
                Value::EnumNumber(number) => {
                    _ = names.insert(format!("{}={number}", field.full_name()))
                }
                _ => {}
            }
        }
    }
}

#[test]
fn every_field_of_the_kv_service_is_drawn() {
    let service = POOL.get_service_by_name("etcdserverpb.KV").unwrap();
    let (mut all, mut seen) = (BTreeSet::new(), BTreeSet::new());
    service.methods().for_each(|method| declared(&method.input(), &mut all));

    let knowledge =
        Knowledge { revision: 500, compacted: 300, leases: vec![7], ..Knowledge::default() };
    for op in 1..=3_000 {
        let (name, bytes) = match generator(op, &knowledge).request(&Mix::MIXED) {
            Request::Range(it) => ("Range", convert::range(&it).encode_to_vec()),
            Request::Put(it) => ("Put", convert::put(&it).encode_to_vec()),
            Request::DeleteRange(it) => ("DeleteRange", convert::delete_range(&it).encode_to_vec()),
            Request::Txn(it) => ("Txn", convert::txn(&it).encode_to_vec()),
            Request::Compact(it) => ("Compact", convert::compaction(&it).encode_to_vec()),
            Request::Lease(_) | Request::Lock(_) => unreachable!("a mix has only requests of KV"),
        };
        let method = service.methods().find(|method| method.name() == name).unwrap();
        let message = DynamicMessage::decode(method.input(), &bytes[..]).unwrap();
        drawn(&message, &mut seen);
    }
    assert_eq!(all.difference(&seen).collect::<Vec<_>>(), [""; 0]);
}
