//! Parses ids and numbers in arguments, with etcdctl's error messages.

use crate::failure::{Failure, Result};
use crate::go_text::invalid_number;

pub(super) fn lease(text: &str) -> Result<i64> {
    i64::from_str_radix(text, 16).map_err(|_| {
        let reason = invalid_number("ParseInt", text, 16);
        Failure::arguments(format!("bad lease ID arg ({reason}), expecting ID in Hex"))
    })
}

pub(super) fn member(text: &str) -> Result<u64> {
    u64::from_str_radix(text, 16).map_err(|_| {
        let reason = invalid_number("ParseUint", text, 16);
        Failure::arguments(format!("bad member ID arg ({reason}), expecting ID in Hex"))
    })
}

pub(super) fn seconds(text: &str) -> Result<i64> {
    text.parse().map_err(|_| {
        Failure::arguments(format!("bad TTL ({})", invalid_number("ParseInt", text, 10)))
    })
}

pub(super) fn transferee(text: &str) -> Result<u64> {
    u64::from_str_radix(text, 16)
        .map_err(|_| Failure::arguments(invalid_number("ParseUint", text, 16)))
}

/// Returns the single argument. Fails with the message `refusal` unless there is exactly one.
pub(crate) fn one<'a>(arguments: &'a [String], refusal: &str) -> Result<&'a str> {
    match arguments {
        [one] => Ok(one),
        _ => Err(Failure::arguments(refusal)),
    }
}
