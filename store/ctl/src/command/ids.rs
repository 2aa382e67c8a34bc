//! Parses ids and numbers in arguments, with etcdctl's error messages.

use crate::failure::Failure;

/// Go's message for an invalid number.
fn invalid(function: &str, text: &str) -> String {
    format!("strconv.{function}: parsing \"{text}\": invalid syntax")
}

pub(super) fn lease(text: &str) -> Result<i64, Failure> {
    i64::from_str_radix(text, 16).map_err(|_| {
        let reason = invalid("ParseInt", text);
        Failure::arguments(format!("bad lease ID arg ({reason}), expecting ID in Hex"))
    })
}

pub(super) fn member(text: &str) -> Result<u64, Failure> {
    u64::from_str_radix(text, 16).map_err(|_| {
        let reason = invalid("ParseUint", text);
        Failure::arguments(format!("bad member ID arg ({reason}), expecting ID in Hex"))
    })
}

pub(super) fn seconds(text: &str) -> Result<i64, Failure> {
    text.parse().map_err(|_| Failure::arguments(format!("bad TTL ({})", invalid("ParseInt", text))))
}

pub(super) fn transferee(text: &str) -> Result<u64, Failure> {
    u64::from_str_radix(text, 16).map_err(|_| Failure::arguments(invalid("ParseUint", text)))
}

/// Returns the single argument. Fails with the message `refusal` unless there is exactly one.
pub(super) fn one<'a>(arguments: &'a [String], refusal: &str) -> Result<&'a str, Failure> {
    match arguments {
        [one] => Ok(one),
        _ => Err(Failure::arguments(refusal)),
    }
}
