//! Global flags from environment variables: `ETCDCTL_ENDPOINTS` is `--endpoints`.

use std::cell::LazyCell;
use std::ffi::OsString;

use clap::{Arg, Command, CommandFactory as _};

use crate::cli::Cli;
use crate::failure::{Failure, Result};

const PREFIX: &str = "ETCDCTL_";

/// The variables of this process that are valid UTF-8. None of etcdctl's variables needs another value.
pub fn variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}

/// Converts `ETCDCTL_*` variables to flags and prepends them to the arguments. Fails if a flag and
/// its variable are both set, even if the variable is empty. Other empty variables are ignored.
pub fn merged(
    arguments: Vec<OsString>,
    variables: impl IntoIterator<Item = (String, String)>,
) -> Result<Vec<OsString>> {
    // This flag works only alone.
    if arguments == ["--version"] {
        return Ok(arguments);
    }
    let command = Cli::command();
    let mut flags: Vec<OsString> = Vec::new();
    for (name, value) in variables {
        let Some((flag, known)) = flag_of(&command, &name) else { continue };
        let short = known.get_short().map(|letter| format!("-{letter}"));
        let given = arguments.iter().take_while(|argument| *argument != "--");
        if given.filter_map(|argument| argument.to_str()).any(|argument| {
            let long = argument.strip_prefix("--").is_some_and(|given| {
                given.split_once('=').map_or(given, |(given, _)| given) == flag
            });
            long || short.as_ref().is_some_and(|short| argument.starts_with(short))
        }) {
            return Err(Failure::error(format!(
                "conflicting environment variable is shadowed by corresponding command-line flag \
                 (either unset environment variable or disable flag)): {name}"
            )));
        }
        if value.is_empty() {
            continue;
        }
        flags.push(format!("--{flag}={value}").into());
    }
    flags.sort_unstable();
    flags.extend(arguments);
    Ok(flags)
}

/// Warns of `ETCDCTL_*` variables without a flag. Omits their values, which may be passwords.
pub fn warn_of_unknown(names: impl IntoIterator<Item = String>) {
    let command = LazyCell::new(Cli::command);
    for name in names {
        if name.starts_with(PREFIX) && flag_of(&command, &name).is_none() {
            notice!("Warning: unrecognized environment variable {}", name.escape_debug());
        }
    }
}

fn flag_of<'a>(command: &'a Command, variable: &str) -> Option<(String, &'a Arg)> {
    let flag = variable.strip_prefix(PREFIX)?.to_lowercase().replace('_', "-");
    let known = command.get_arguments().find(|known| known.get_long() == Some(&flag))?;
    Some((flag, known))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merge(arguments: &[&str], variables: &[(&str, &str)]) -> Result<Vec<OsString>> {
        let owned = |text: &&str| (*text).to_owned();
        let variables = variables.iter().map(|(name, value)| (owned(name), owned(value)));
        merged(arguments.iter().map(OsString::from).collect(), variables)
    }

    #[test]
    fn variables_become_flags_before_the_arguments() {
        let variables = [
            ("ETCDCTL_WRITE_OUT", "json"),
            ("ETCDCTL_ENDPOINTS", "a:1,b:2"),
            ("ETCDCTL_API", "3"),
            ("ETCDCTL_CACERT", ""),
            ("ETCDCTL_COMMAND_TIMEOUT", ""),
            ("HOME", "/"),
        ];
        let expected = ["--endpoints=a:1,b:2", "--write-out=json", "get", "--", "-w"];
        assert_eq!(merge(&["get", "--", "-w"], &variables).unwrap(), expected);
    }

    #[test]
    fn setting_both_a_flag_and_its_variable_is_an_error() {
        for (flag, name) in [
            ("--endpoints=c:3", "ETCDCTL_ENDPOINTS"),
            ("--endpoints", "ETCDCTL_ENDPOINTS"),
            ("-w", "ETCDCTL_WRITE_OUT"),
            ("-wjson", "ETCDCTL_WRITE_OUT"),
        ] {
            let refused = merge(&["get", "a", flag], &[(name, "x")]).unwrap_err();
            assert!(refused.text.unwrap().contains(name), "{flag}");
        }
        assert!(merge(&["get", "--cacert=a"], &[("ETCDCTL_CACERT", "")]).is_err());
        assert!(merge(&["--endpoint-s"], &[("ETCDCTL_ENDPOINTS", "x")]).is_ok());
    }

    #[test]
    fn boolean_flags_accept_go_spellings() {
        let hex = |value| {
            let variables = [("ETCDCTL_HEX", value), ("ETCDCTL_INSECURE_TRANSPORT", value)];
            let global = Cli::from_arguments(merge(&["get", "a"], &variables)?)?.global;
            assert_eq!(global.hex, global.insecure_transport);
            Ok::<_, Failure>(global.hex)
        };
        for value in ["1", "t", "T", "true", "TRUE", "True"] {
            assert_eq!(hex(value), Ok(true), "{value}");
        }
        for value in ["0", "f", "F", "false", "FALSE", "False"] {
            assert_eq!(hex(value), Ok(false), "{value}");
        }
        assert!(hex("yes").is_err());
    }
}
