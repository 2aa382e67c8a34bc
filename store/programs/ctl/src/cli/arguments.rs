//! Adapts clap to the syntax of etcdctl's command line.

use std::any::TypeId;
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::sync::LazyLock;

use clap::{Arg, ArgAction, Command, CommandFactory as _};
use detcd_config::parse_integer;

use crate::{cli, offline};

static SWITCHES: LazyLock<Switches> = LazyLock::new(|| {
    let mut switches = Switches::default();
    switches.add(&cli::Cli::command());
    switches.add(&offline::cli::Cli::command());
    switches
});
/// Flags without a value that cannot be written as `--flag=true`.
const OTHER_SWITCHES: [&str; 5] = ["-i", "-l", "-h", "--help", "--version"];

/// The boolean flags of both tools; `--flag`, `--flag=true` and `--flag=false` are accepted.
#[derive(Default)]
struct Switches {
    plain: BTreeSet<String>,
    /// The flags whose default is true in at least one command. So `--flag=false` must be passed on to clap.
    with_value: BTreeSet<String>,
}

impl Switches {
    fn add(&mut self, command: &Command) {
        for flag in command.get_arguments() {
            let name = flag.get_long().map(str::to_owned);
            if matches!(flag.get_action(), ArgAction::SetTrue) {
                self.plain.extend(name);
            } else if flag.is_require_equals_set() {
                self.with_value.extend(name);
            }
        }
        command.get_subcommands().for_each(|command| self.add(command));
    }
}

/// Parses a boolean with the spellings that Go's flags accept.
pub fn parse_boolean(text: &str) -> Option<bool> {
    match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(true),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(false),
        _ => None,
    }
}

/// Rewrites boolean flags for clap: `--flag=true` becomes `--flag`, and `--flag=false` is dropped.
pub fn plain_switches(arguments: impl IntoIterator<Item = impl Into<OsString>>) -> Vec<OsString> {
    let arguments: Vec<OsString> = arguments.into_iter().map(Into::into).collect();
    // In `make-mirror` and `check`, `--prefix` takes a string, so `--prefix=1` must not be read as a boolean.
    let has = |word| arguments.iter().any(|argument| argument == word);
    let has_prefix_value =
        has("make-mirror") || (has("check") && (has("perf") || has("datascale")));
    let mut options_end = false;
    let mut plain = Vec::new();
    for argument in arguments {
        options_end |= argument == "--";
        let flag = argument.to_str().and_then(|text| text.strip_prefix("--")?.split_once('='));
        let switch = flag.and_then(|(name, value)| Some((name, parse_boolean(value)?)));
        let switch = switch.filter(|(name, _)| !(has_prefix_value && *name == "prefix"));
        match switch.filter(|_| !options_end) {
            Some((name, value)) if SWITCHES.with_value.contains(name) => {
                plain.push(format!("--{name}={value}").into());
            }
            Some((name, true)) if SWITCHES.plain.contains(name) => {
                plain.push(format!("--{name}").into());
            }
            Some((name, false)) if SWITCHES.plain.contains(name) => {
                let switch = format!("--{name}");
                plain.retain(|earlier| *earlier != *switch);
            }
            _ => plain.push(argument),
        }
    }
    plain
}

/// Lets each flag be given several times, in which case the last value wins. Also allows values
/// that begin with a dash.
pub(crate) fn lenient(command: Command) -> Command {
    let command = command.mut_args(|argument| {
        let is_plain = matches!(argument.get_action(), ArgAction::Set | ArgAction::SetTrue);
        if argument.is_positional() || !is_plain {
            return argument;
        }
        let (id, has_value) = (argument.get_id().clone(), argument.get_action().takes_values());
        let argument = with_go_integer::<usize>(with_go_integer::<u64>(argument));
        with_go_integer::<i64>(argument).overrides_with(id).allow_hyphen_values(has_value)
    });
    command.mut_subcommands(lenient)
}

/// If the flag takes an `N`, lets it accept Go's notations, such as `0x1f`.
fn with_go_integer<N: TryFrom<i128> + Clone + Send + Sync + 'static>(flag: Arg) -> Arg {
    match flag.get_value_parser().type_id() == TypeId::of::<N>() {
        true => flag.value_parser(|text: &str| parse_integer::<N>(text).ok_or("invalid syntax")),
        false => flag,
    }
}

/// Moves leading flags after the command and its subcommand, so `--prefix get a` becomes
/// `get --prefix a`. clap accepts only global flags before a command.
pub(crate) fn command_first(root: &Command, arguments: Vec<OsString>) -> Vec<OsString> {
    let mut rest = arguments.into_iter().peekable();
    let mut flags = Vec::new();
    let mut ordered = Vec::new();
    let mut is_complete = false;
    while !is_complete {
        while let Some(flag) = rest.next_if(is_flag) {
            let value = takes_value(&flag).then(|| rest.next()).flatten();
            flags.push(flag);
            flags.extend(value);
        }
        let Some(word) = rest.next() else { break };
        is_complete = !ordered.is_empty() || !has_subcommands(root, &word);
        ordered.push(word);
    }
    ordered.extend(flags);
    ordered.extend(rest);
    ordered
}

fn is_flag(argument: &OsString) -> bool {
    argument.len() > 1 && argument.as_encoded_bytes().starts_with(b"-") && argument != "--"
}

/// Whether the next argument is the value of this flag.
fn takes_value(flag: &OsString) -> bool {
    let Some(text) = flag.to_str() else { return false };
    match text.strip_prefix("--") {
        Some(name) => {
            !name.contains('=')
                && !SWITCHES.plain.contains(name)
                && !SWITCHES.with_value.contains(name)
                && !OTHER_SWITCHES.contains(&text)
        }
        // A longer argument, such as `-wjson`, already includes the flag's value.
        None => text.len() == 2 && !OTHER_SWITCHES.contains(&text),
    }
}

/// Whether the command `name` has subcommands. `name` may be an abbreviation.
fn has_subcommands(root: &Command, name: &OsString) -> bool {
    let Some(name) = name.to_str().filter(|name| !name.is_empty()) else { return false };
    let command = root.get_subcommands().find(|command| command.get_name().starts_with(name));
    command.is_some_and(Command::has_subcommands)
}
