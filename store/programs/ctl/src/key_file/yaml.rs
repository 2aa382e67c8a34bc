//! The YAML format: one flat mapping from keys to values. Scalars are read as strings, even `1.10` and `no`.

use bytes::Bytes;
use saphyr_parser::{Event, Parser, ScalarStyle, Tag};

use super::{Entries, decode_base64, insert};
use crate::print::{encode_base64, readable};

/// YAML allows about 1024 characters for a key without the `?` indicator.
const IMPLICIT_KEY_BYTES_MAX: usize = 1000;
/// Words that must be quoted, because other YAML parsers read them as booleans or null.
const RESERVED: [&str; 9] = ["null", "true", "false", "yes", "no", "on", "off", "y", "n"];

pub(super) fn entry(key: &[u8], value: &[u8]) -> String {
    let (key, value) = (inline(key), block(value).unwrap_or_else(|| inline(value)));
    match key.len() {
        ..=IMPLICIT_KEY_BYTES_MAX => format!("{key}: {value}\n"),
        _ => format!("? {key}\n: {value}\n"),
    }
}

fn inline(bytes: &[u8]) -> String {
    match str::from_utf8(bytes) {
        Err(_) => format!("!!binary {}", encode_base64(bytes)),
        Ok(text) if is_plain(text) => text.to_owned(),
        // Single quotes keep JSON values readable.
        Ok(text) if text.contains('"') && !text.contains(readable::is_unprintable) => {
            format!("'{}'", text.replace('\'', "''"))
        }
        Ok(_) => readable::quoted(bytes),
    }
}

fn is_plain(text: &str) -> bool {
    text.starts_with(|first: char| first.is_alphabetic() || first == '/')
        && text.chars().all(|letter| letter.is_alphanumeric() || "/._-:@".contains(letter))
        && !text.ends_with(':')
        && !RESERVED.iter().any(|word| text.eq_ignore_ascii_case(word))
}

/// Formats a multi-line value as a YAML literal block, so that `git diff` can compare it line by line. Returns `None`
/// if the value is unsuitable, for example because it has trailing whitespace that an editor could trim.
fn block(bytes: &[u8]) -> Option<String> {
    let text = str::from_utf8(bytes).ok().filter(|text| text.contains('\n'))?;
    let (header, body) = text.strip_suffix('\n').map_or(("|-", text), |body| ("|", body));
    let is_safe = |line: &str| {
        line == line.trim_end()
            && !line.contains(|letter| letter != '\t' && readable::is_unprintable(letter))
    };
    if body.is_empty() || body != body.trim() || !body.split('\n').all(is_safe) {
        return None;
    }
    let lines =
        body.split('\n').flat_map(|line| [if line.is_empty() { "\n" } else { "\n  " }, line]);
    Some([header].into_iter().chain(lines).collect())
}

pub(super) fn parse(text: &str) -> Result<Entries, String> {
    let (mut reader, mut line) = (Reader::default(), 1);
    for event in Parser::new_from_str(text) {
        let (event, span) = event.map_err(|error| {
            format!("line {}: invalid YAML: {}", error.marker().line(), error.info())
        })?;
        if reader.key.is_none() {
            line = span.start.line();
        }
        reader.take(event).map_err(|problem| format!("line {line}: {problem}"))?;
    }
    Ok(reader.entries)
}

#[derive(Default)]
struct Reader {
    entries: Entries,
    is_in_mapping: bool,
    /// The key whose value comes next.
    key: Option<Bytes>,
}

impl Reader {
    fn take(&mut self, event: Event<'_>) -> Result<(), String> {
        match (event, self.is_in_mapping) {
            (Event::MappingStart(..), false) => self.is_in_mapping = true,
            (Event::MappingEnd, _) => self.is_in_mapping = false,
            (Event::Scalar(text, style, _, tag), true) => {
                let bytes = scalar(&text, style, tag.as_deref())?;
                match self.key.take() {
                    None => self.key = Some(bytes),
                    Some(key) => insert(&mut self.entries, key, bytes)?,
                }
            }
            // An empty document.
            (Event::Scalar(text, style, ..), false) if is_null(&text, style) => {}
            (Event::Scalar(..) | Event::SequenceStart(..), false) => {
                return Err("expected `key: value`".to_owned());
            }
            (Event::MappingStart(..) | Event::SequenceStart(..), true) => {
                let advice =
                    "write each key in full, or store the value as text with quotes or `|`";
                return Err(format!("nested mappings and lists are not supported; {advice}"));
            }
            (Event::Alias(_), _) => {
                return Err("aliases are not supported; repeat the value".to_owned());
            }
            _ => {}
        }
        Ok(())
    }
}

fn scalar(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Bytes, String> {
    match tag.map(|tag| (tag.is_yaml_core_schema(), tag.suffix.as_str())) {
        None if is_null(text, style) => {
            Err("null is not a key or value; write \"\" for an empty value".to_owned())
        }
        None | Some((true, "str")) => Ok(text.to_owned().into()),
        Some((true, "binary")) => decode_base64(text),
        Some(_) => Err("the only supported tags are !!str and !!binary".to_owned()),
    }
}

fn is_null(text: &str, style: ScalarStyle) -> bool {
    style == ScalarStyle::Plain && matches!(text, "" | "~" | "null" | "Null" | "NULL")
}
