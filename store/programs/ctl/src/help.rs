//! Help in the layout of etcd's tools.

use std::any::TypeId;
use std::time::Duration;

use clap::{Arg, ArgAction, Command};

/// Minimum width of the command name column.
const NAMES_WIDTH: usize = 11;

/// The groups of detcdctl's commands.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Key-value commands", &["compaction", "del", "get", "lease", "put", "txn", "watch"]),
    (
        "Cluster maintenance commands",
        &["alarm", "defrag", "downgrade", "endpoint", "member", "move-leader", "snapshot"],
    ),
    ("Concurrency commands", &["elect", "lock"]),
    ("Authentication commands", &["auth", "role", "user"]),
    ("Utility commands", &["check", "completion", "make-mirror", "options", "version"]),
    ("Additional commands", &["diff", "doctor", "export", "import", "top"]),
];

/// Gives a command and its subcommands their help texts.
pub(crate) fn with_help(command: Command, program: &str) -> Command {
    let is_grouped = command.find_subcommand("options").is_some();
    // detcdctl lists its many global flags only in `options`.
    let (before, after) = if is_grouped {
        let what = "for a list of global command-line options (applies to all commands).";
        (String::new(), format!("Use \"{program} options\" {what}\n"))
    } else {
        let global = command.get_arguments().filter(|argument| argument.is_global_set());
        (format!("\nGlobal Flags:\n{}", flags(global.cloned())), String::new())
    };
    with_texts(command, program, is_grouped, (&before, &after))
}

/// Sets the help text of `command` and, recursively, of its subcommands. `around.0` goes before the `Use "... --help"`
/// hint, and `around.1` after it.
fn with_texts(command: Command, path: &str, is_root: bool, around: (&str, &str)) -> Command {
    let mut text = if is_root { root(&command, path) } else { page(&command, path) };
    text += around.0;
    if command.has_subcommands() {
        text +=
            &format!("\nUse \"{path} [command] --help\" for more information about a command.\n");
    }
    text += around.1;
    let command = command.mut_subcommands(|sub| {
        let path = format!("{path} {}", sub.get_name());
        with_texts(sub, &path, false, around)
    });
    command.override_help(text)
}

/// The output of `options`.
pub(crate) fn options(command: &Command) -> String {
    let global = flags(command.get_arguments().cloned());
    format!("The following options can be passed to any command:\n\n{global}")
}

fn root(command: &Command, program: &str) -> String {
    let mut text = format!("{}\n\nUsage:\n  {program} [command]\n", about(command));
    for (group, names) in GROUPS {
        let members = names.iter().filter_map(|name| command.find_subcommand(name));
        text += &format!("\n{group}\n{}", list(&members.collect::<Vec<_>>()));
    }
    text
}

fn page(command: &Command, path: &str) -> String {
    let mut text = format!("{}\n\nUsage:\n  {path}", about(command));
    let mut commands: Vec<&Command> = command.get_subcommands().collect();
    commands.sort_by_key(|command| command.get_name());
    if commands.is_empty() {
        for value in command.get_positionals().filter_map(|it| it.get_value_names()?.first()) {
            text += &format!(" {value}");
        }
        text += " [flags]\n";
    } else {
        text += &format!(" [command]\n\nAvailable Commands:\n{}", list(&commands));
    }
    let own = command.get_arguments().filter(|it| !it.is_positional() && !it.is_global_set());
    let help = Arg::new("help").short('h').long("help").action(ArgAction::SetTrue);
    let help = help.help(format!("help for {}", command.get_name()));
    text + &format!("\nFlags:\n{}", flags(own.cloned().chain([help])))
}

fn about(command: &Command) -> String {
    command.get_about().map(ToString::to_string).unwrap_or_default()
}

fn list(commands: &[&Command]) -> String {
    let width = commands.iter().map(|command| command.get_name().len()).max().unwrap_or(0);
    let width = width.max(NAMES_WIDTH);
    let line = |command: &&Command| format!("  {:width$} {}\n", command.get_name(), about(command));
    commands.iter().map(line).collect()
}

/// One line for each visible flag, in alphabetical order.
fn flags(arguments: impl Iterator<Item = Arg>) -> String {
    let mut visible: Vec<Arg> = arguments.filter(|argument| !argument.is_hide_set()).collect();
    visible.sort_by_key(|argument| argument.get_long().map(str::to_owned));
    let rows: Vec<(String, String)> = visible.iter().map(flag).collect();
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    rows.iter().map(|(name, text)| format!("{name:width$}   {text}\n")).collect()
}

/// Returns the two columns of a flag's help line, such as `--order string` and `Sort order (default ...)`.
fn flag(argument: &Arg) -> (String, String) {
    let long = argument.get_long().unwrap_or_default();
    let name = match argument.get_short() {
        Some(short) => format!("  -{short}, --{long}"),
        None => format!("      --{long}"),
    };
    let kind = kind(argument);
    let default: Vec<_> =
        argument.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
    let default = default.join(",");
    let default = match (kind, default.as_str()) {
        (_, "" | "0" | "false") => String::new(),
        ("string", text) => format!(" (default \"{text}\")"),
        ("strings", list) => format!(" (default [{list}])"),
        (_, value) => format!(" (default {value})"),
    };
    let help = argument.get_help().map(ToString::to_string).unwrap_or_default();
    let name = if kind.is_empty() { name } else { format!("{name} {kind}") };
    (name, format!("{help}{default}"))
}

/// The type of a flag's value; empty for a boolean flag.
fn kind(argument: &Arg) -> &'static str {
    let of = argument.get_value_parser().type_id();
    let is = |kind: TypeId| of == kind;
    if is(TypeId::of::<bool>()) || !argument.get_action().takes_values() {
        ""
    } else if argument.get_value_delimiter().is_some() {
        "strings"
    } else if is(TypeId::of::<Duration>()) {
        "duration"
    } else if [TypeId::of::<i64>(), TypeId::of::<u64>(), TypeId::of::<usize>()].into_iter().any(is)
    {
        "int"
    } else {
        "string"
    }
}
