//! Checks the arguments that `diff`, `doctor`, `export`, `import` and `top` share.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;

use crate::failure::{Failure, Result};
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
