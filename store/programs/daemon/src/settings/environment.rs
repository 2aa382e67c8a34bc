//! Reads settings from environment variables such as `ETCD_DATA_DIR`.

use std::ffi::OsString;

use super::table::{self, FLAGS};
use super::{Source, Values};

const PREFIX: &str = "ETCD_";

/// Reads the `ETCD_*` variables. `flags` contains the values from the command line. As in etcd, it is an error to set
/// both a flag and its variable.
pub(super) fn read(
    variables: impl IntoIterator<Item = (OsString, OsString)>,
    flags: &Values,
) -> Source {
    let mut source = Source::default();
    for (variable, text) in variables {
        let variable = variable.to_string_lossy();
        if !variable.starts_with(PREFIX) || text.as_encoded_bytes().trim_ascii().is_empty() {
            continue;
        }
        // Trim trailing whitespace: if a shell sources a file with CRLF line endings, each value ends with a CR.
        let Some(text) = text.to_str().map(str::trim_ascii_end) else {
            source.problems.push(format!("{variable} is not valid text"));
            continue;
        };
        let named = FLAGS.iter().find(|flag| flag.variable() == variable);
        // Do not treat `ETCD_VERSION` as `--version`, because installations often use it for the
        // release number.
        let named = named.filter(|flag| flag.name() != "version");
        let Some(flag) = named.and_then(|flag| table::find(flag.name())) else {
            source.warnings.push(format!("unrecognized environment variable {variable}"));
            continue;
        };
        if let Some(given) = flags.get(flag.name()) {
            source.problems.push(format!(
                "{} and the variable {variable} are both set; remove one of them",
                given.origin
            ));
        } else {
            match flag.normalized(text) {
                Ok(value) => source.give(flag, &value, variable.into_owned()),
                Err(problem) => source.problems.push(format!("{variable}: {problem}")),
            }
        }
    }
    source
}
