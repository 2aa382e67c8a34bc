//! Checks the arguments that several commands share.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;

use crate::failure::{Failure, Result};
use crate::key_range::KeyRange;
use crate::print::{Format, Style};

/// The optional prefix. The empty prefix matches all keys.
pub(super) fn prefix<'a>(command: &str, arguments: &'a [OsString]) -> Result<&'a [u8]> {
    match arguments {
        [] => Ok(b""),
        [prefix] => Ok(prefix.as_bytes()),
        _ => Err(Failure::arguments(format!(
            "{command} takes at most one prefix; see {command} --help"
        ))),
    }
}

/// Fails for all formats except `simple` and `json`.
pub(super) fn is_json(command: &str, style: &Style) -> Result<bool> {
    match style.format {
        _ if style.hex => Err(Failure::feature(format!("{command} does not support --hex"))),
        Format::Simple => Ok(false),
        Format::Json => Ok(true),
        _ => Err(Failure::feature(format!("{command} supports only -w simple and -w json"))),
    }
}

/// Fails if `are_both_set`.
pub(super) fn exclusive(one: &str, other: &str, are_both_set: bool) -> Result<()> {
    let text = format!("`{one}` and `{other}` cannot be set at the same time, choose one");
    if are_both_set { Err(Failure::arguments(text)) } else { Ok(()) }
}

/// The keys of `get` or `del`. Like etcdctl, `get` ignores the arguments after the end of the range.
pub(super) fn key_range(
    command: &str,
    arguments: &[OsString],
    prefix: bool,
    from_key: bool,
) -> Result<KeyRange> {
    match arguments {
        [] => Err(Failure::arguments(format!(
            "{command} command needs one argument as key and an optional argument as range_end"
        ))),
        [key] if prefix => Ok(KeyRange::prefix(key.as_bytes())),
        [key] if from_key => Ok(KeyRange::from_key(key.as_bytes())),
        [key] => Ok(KeyRange::one(key.as_bytes())),
        _ if prefix || from_key => Err(Failure::arguments(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        )),
        [key, end, ..] => Ok(KeyRange::between(key.as_bytes(), end.as_bytes())),
    }
}
