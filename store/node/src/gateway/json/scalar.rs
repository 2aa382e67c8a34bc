//! Parses JSON scalars into protobuf field values.

use std::str::FromStr;

use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use prost_reflect::{Kind, Value};

/// Base64 settings that match Go, which ignores unused bits in the last character.
const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_padding_mode(DecodePaddingMode::Indifferent)
    .with_decode_allow_trailing_bits(true);
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, LENIENT);
const BASE64_URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, LENIENT);

/// 2^53. An `f64` cannot represent every integer above this value.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

#[derive(Debug, PartialEq)]
pub(super) struct Invalid;

/// Reads a token as a value of `kind`. Returns `None` for an unknown name of an enum value.
pub(super) fn read(kind: &Kind, token: &str) -> Result<Option<Value>, Invalid> {
    let value = match kind {
        Kind::Bool => token.parse().ok().map(Value::Bool),
        Kind::String => string(token).map(Value::String),
        Kind::Bytes => {
            string(token).and_then(|text| bytes(&text)).map(|it| Value::Bytes(it.into()))
        }
        Kind::Int32 => integer(token).map(Value::I32),
        Kind::Int64 => integer(token).map(Value::I64),
        Kind::Uint32 => integer(token).map(Value::U32),
        Kind::Uint64 => integer(token).map(Value::U64),
        Kind::Enum(descriptor) => match string(token) {
            Some(name) => match descriptor.get_value_by_name(&name) {
                Some(value) => Some(Value::EnumNumber(value.number())),
                None => return Ok(None),
            },
            None => integer(token).map(Value::EnumNumber),
        },
        // The etcd API has no fields of the remaining protobuf types.
        _ => None,
    };
    value.map(Some).ok_or(Invalid)
}

/// Unquotes and unescapes a JSON string; `None` if the token is not a string.
pub(super) fn string(token: &str) -> Option<String> {
    serde_json::from_str(token).ok()
}

fn bytes(text: &str) -> Option<Vec<u8>> {
    // Some encoders add line breaks, which Go ignores.
    let text = text.replace(['\r', '\n'], "");
    // Padding may be omitted, but partial padding is invalid.
    if text.ends_with('=') && !text.len().is_multiple_of(4) {
        return None;
    }
    let is_url_safe = text.contains(['-', '_']);
    let base64 = if is_url_safe { BASE64_URL } else { BASE64 };
    base64::Engine::decode(&base64, &text).ok()
}

/// Parses an integer. It may be quoted, and may use an exponent such as `1e3`.
fn integer<N: FromStr + TryFrom<i64>>(token: &str) -> Option<N> {
    let unquoted = string(token);
    let text = unquoted.as_deref().unwrap_or(token);
    let is_number = text.ends_with(|last: char| last.is_ascii_digit())
        && text.starts_with(|first: char| first == '-' || first.is_ascii_digit())
        && serde_json::from_str::<serde_json::Number>(text).is_ok();
    if !is_number {
        return None;
    }
    text.parse().ok().or_else(|| {
        let number: f64 = text.parse().ok()?;
        let is_exact = number.fract() == 0.0 && number.abs() < EXACT_MAX;
        // Converts the float to an integer by formatting it without decimals.
        let number: i64 = format!("{number:.0}").parse().ok().filter(|_| is_exact)?;
        N::try_from(number).ok()
    })
}
