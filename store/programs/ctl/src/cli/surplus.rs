//! Treats arguments of commands that take none as etcdctl does.

use clap::{Arg, ArgMatches, Command};

use crate::failure::{Failure, Result};

const ID: &str = "surplus";

/// Each command with the end of its error message. The commands without one ignore arguments.
const COMMANDS: [(&str, Option<&str>); 18] = [
    ("alarm disarm", Some("accepts no arguments")),
    ("alarm list", Some("accepts no arguments")),
    ("auth disable", Some("does not accept any arguments")),
    ("auth enable", Some("does not accept any arguments")),
    ("auth status", Some("does not accept any arguments")),
    ("role list", Some("requires no arguments")),
    ("user list", Some("requires no arguments")),
    ("txn", Some("does not accept argument")),
    ("check datascale", None),
    ("check perf", None),
    ("defrag", None),
    ("downgrade cancel", None),
    ("endpoint hashkv", None),
    ("endpoint health", None),
    ("endpoint status", None),
    ("lease list", None),
    ("member list", None),
    ("version", None),
];

pub(super) fn accepted(root: Command) -> Command {
    let add = |command: Command| command.arg(Arg::new(ID).num_args(1..).hide(true));
    COMMANDS.iter().fold(root, |root, (name, _)| match name.split_once(' ') {
        Some((first, second)) => changed(root, first, |group| changed(group, second, add)),
        None => changed(root, name, add),
    })
}

/// `mut_subcommand` would change the order in the help.
fn changed(parent: Command, name: &str, change: impl Fn(Command) -> Command) -> Command {
    parent.mut_subcommands(|it| if it.get_name() == name { change(it) } else { it })
}

pub(super) fn check(mut matches: &ArgMatches) -> Result<()> {
    let mut names = Vec::new();
    while let Some((name, inner)) = matches.subcommand() {
        names.push(name);
        matches = inner;
    }
    let Ok(Some(first)) = matches.try_get_one::<String>(ID) else { return Ok(()) };
    let name = names.join(" ");
    match COMMANDS.iter().find(|(known, _)| *known == name) {
        Some((_, Some(refusal))) => Err(Failure::arguments(format!("{name} command {refusal}"))),
        _ => {
            notice!("Warning: {name} takes no arguments, and ignores {first:?}");
            Ok(())
        }
    }
}
