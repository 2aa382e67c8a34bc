//! JSON lines: one object with `key` and `value` per line.

use bytes::Bytes;
use serde::Deserialize;
use serde_json::Value;

use super::{Entries, decode_base64, insert, is_comment};
use crate::print::{encode_base64, readable};

const EXAMPLE: &str = r#"each line must look like {"key":"/a","value":"text"}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Record {
    key: Option<String>,
    key_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
}

/// A field of a JSON object. If the bytes are not UTF-8, its name ends in `_base64`.
pub(crate) fn field(name: &str, bytes: &[u8]) -> (String, Value) {
    match str::from_utf8(bytes) {
        Ok(text) => (name.to_owned(), text.into()),
        Err(_) => (format!("{name}_base64"), encode_base64(bytes).into()),
    }
}

pub(super) fn entry(key: &[u8], value: &[u8]) -> String {
    readable::json_line(&Value::from_iter([field("key", key), field("value", value)]))
}

pub(super) fn parse(text: &str) -> Result<Entries, String> {
    let mut entries = Entries::new();
    let lines = text.lines().flat_map(|line| line.split('\r'));
    for (index, line) in lines.enumerate().filter(|(_, line)| !line.trim().is_empty()) {
        let inserted = record(line).and_then(|(key, value)| insert(&mut entries, key, value));
        inserted.map_err(|problem| format!("line {}: {problem}", index + 1))?;
    }
    Ok(entries)
}

fn record(line: &str) -> Result<(Bytes, Bytes), String> {
    match line.trim_start() {
        line if line.starts_with('{') => {}
        line if line.starts_with('[') => {
            return Err(format!("an array is not supported; {EXAMPLE}"));
        }
        line if is_comment(line) => return Err("JSON has no comments; remove the line".to_owned()),
        _ => return Err(EXAMPLE.to_owned()),
    }
    let record: Record = serde_json::from_str(line).map_err(|error| {
        format!("{error}; {EXAMPLE}").replace(" at line 1 column ", " at column ")
    })?;
    let key = either("key", record.key, record.key_base64)?;
    Ok((key, either("value", record.value, record.value_base64)?))
}

fn either(name: &str, text: Option<String>, base64: Option<String>) -> Result<Bytes, String> {
    match (text, base64) {
        (Some(text), None) => Ok(text.into()),
        (None, Some(digits)) => decode_base64(&digits),
        _ => Err(format!("give either {name} or {name}_base64")),
    }
}
