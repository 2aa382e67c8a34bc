//! Results on stdout and problems on stderr.

use std::io::{self, Write as _};

use detcd_ctl::failure::Failure;

/// Ignores write errors, because a closed pipe or a full log disk must not stop backups.
pub(crate) fn say(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

pub(crate) fn warn(line: &str) {
    let _ = writeln!(io::stderr(), "detcd: {line}");
}

pub(crate) fn message(failure: Failure) -> String {
    failure.text.unwrap_or_default()
}
