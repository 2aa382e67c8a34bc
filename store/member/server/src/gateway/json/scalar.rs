//! Parses JSON scalars into protobuf field values.

use std::str::FromStr;

use base64::alphabet::{STANDARD, URL_SAFE};
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use prost_reflect::{Kind, Value};
use serde::de::IgnoredAny;

/// Base64 settings that match Go, which ignores unused bits in the last character.
const LENIENT: GeneralPurposeConfig = GeneralPurposeConfig::new()
    .with_decode_padding_mode(DecodePaddingMode::Indifferent)
    .with_decode_allow_trailing_bits(true);
const BASE64: GeneralPurpose = GeneralPurpose::new(&STANDARD, LENIENT);
const BASE64_URL: GeneralPurpose = GeneralPurpose::new(&URL_SAFE, LENIENT);

/// The number of digits of the largest `u64`.
const DIGITS_MAX: usize = 20;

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

/// Parses an integer. It may be quoted, and may have a fraction and an exponent, such as `7.5878e+18`.
fn integer<N: FromStr>(token: &str) -> Option<N> {
    let unquoted = string(token);
    let text = unquoted.as_deref().unwrap_or(token);
    if text.trim() != text {
        return None;
    }
    // Go reads only the first token of a quoted number.
    let text = text.split(|it: char| !it.is_ascii_alphanumeric() && !"+-._".contains(it)).next()?;
    serde_json::from_str::<IgnoredAny>(text).ok()?;
    let (sign, text) = text.strip_prefix('-').map_or(("", text), |rest| ("-", rest));
    if !text.starts_with(|first: char| first.is_ascii_digit()) {
        return None;
    }
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    // The decimal point is moved in the text, because a float would round large ids.
    let digits = format!("{whole}{fraction}");
    let significant = digits.trim_end_matches('0');
    if significant.is_empty() {
        return "0".parse().ok();
    }
    let point = whole.len().checked_add_signed(exponent.parse().ok()?)?;
    let zeros = point.checked_sub(significant.len()).filter(|zeros| *zeros <= DIGITS_MAX)?;
    format!("{sign}{significant}{}", "0".repeat(zeros)).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::integer;

    #[test]
    fn integers_are_read_exactly_in_every_notation() {
        for (token, expected) in [
            ("7.5878e+18", Some(7_587_800_000_000_000_000)),
            ("7.587800000000000001E18", Some(7_587_800_000_000_000_001)),
            ("\"-9.223372036854775808e18\"", Some(i64::MIN)),
            ("9007199254740993.000", Some(9_007_199_254_740_993)),
            ("1200e-2", Some(12)),
            ("0.05e2", Some(5)),
            ("-0.0e999", Some(0)),
            ("\"30 s\"", Some(30)),
            ("9.223372036854775808e18", None),
            ("1.0000000000000000001", None),
            ("1e-1", None),
            ("1e999999999999", None),
            ("\"30s\"", None),
            ("\"30 \"", None),
            ("\"+1\"", None),
            ("\"01\"", None),
            ("\"\"", None),
            ("true", None),
        ] {
            assert_eq!(integer::<i64>(token), expected, "{token}");
        }
        assert_eq!(integer::<u64>("1.8446744073709551615e19"), Some(u64::MAX));
        assert_eq!((integer::<u64>("-0"), integer::<u64>("-1")), (Some(0), None));
    }
}
