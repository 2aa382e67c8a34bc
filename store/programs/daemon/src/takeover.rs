//! The commands `detcd takeover check`, `live` and `undo`.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::{env, fs};

use detcd_node::takeover::Checked;

use crate::data_dir::DataDir;
use crate::live::Move;
use crate::settings::{self, Invocation, Settings, Task};
use crate::{complain, preflight, print, run_member};

const HELP: &str = "\
Usage: detcd takeover check [flags of the member]
       detcd takeover check --pid PID
       detcd takeover live --pid PID
       detcd takeover undo [flags of the member]

check  tells whether detcd can take over an etcd member, which may be running. It changes nothing.
       With --pid, it uses the flags, variables and working directory of that process.
live   copies the data of a running etcd member, and waits until the command is ready on all members.
       It then kills etcd and runs as the member, with etcd's flags, variables and working directory.
       It calls etcd with ETCDCTL_CACERT, ETCDCTL_CERT, ETCDCTL_KEY and ETCDCTL_USER.
undo   gives the data directory of a stopped member back to etcd, unless the member has stored a change.

All commands also read ETCD_ variables and --config-file.
";

/// Runs the command that the command line selects; `None` if it selects none of these.
pub(crate) fn run() -> Option<ExitCode> {
    let mut arguments = env::args_os().skip(1);
    if arguments.next()? != "takeover" {
        return None;
    }
    let arguments: Vec<_> = arguments.collect();
    let words: Vec<_> = arguments.iter().map(|word| word.to_string_lossy()).collect();
    let words: Vec<&str> = words.iter().map(AsRef::as_ref).collect();
    let done = match words[..] {
        ["live", "--pid", pid] => live_settings(pid).map(run_member),
        ["live", flag] if let Some(pid) = flag.strip_prefix("--pid=") => {
            live_settings(pid).map(run_member)
        }
        _ => execute(&arguments, &words).inspect(|text| print(text)).map(|_| ExitCode::SUCCESS),
    };
    Some(done.inspect_err(|problems| complain(problems)).unwrap_or(ExitCode::FAILURE))
}

fn live_settings(pid: &str) -> Result<Settings, Vec<String>> {
    let moving = Move::of_process(pid)?;
    let (flags, variables) = moving.invocation.clone();
    let refused = |mut problems: Vec<String>| {
        problems
            .push(format!("cannot run with the settings of process {pid}; nothing was changed"));
        problems
    };
    let task = settings::read(flags, variables).map_err(|refusal| refused(refusal.problems))?;
    let Task::Run(mut settings) = task else { return Err(refused(Vec::new())) };
    moving.check(&DataDir::of(&settings)).map_err(|problem| vec![problem])?;
    settings.moving = Some(Arc::new(moving));
    Ok(*settings)
}

fn execute(arguments: &[OsString], words: &[&str]) -> Result<String, Vec<String>> {
    // The subcommand takes the place of the program's name.
    let (flags, variables) = match words[..] {
        ["check", "--pid", pid] => enter_process(pid)?,
        ["check", flag] if let Some(pid) = flag.strip_prefix("--pid=") => enter_process(pid)?,
        ["check" | "undo", ..] => (arguments.to_vec(), env::vars_os().collect()),
        ["-h" | "--help" | "help"] | ["live", "-h" | "--help"] => return Ok(HELP.to_owned()),
        _ => return Err(vec![format!("expected `check`, `live --pid PID` or `undo`\n\n{HELP}")]),
    };
    let settings = match settings::read(flags, variables).map_err(|refusal| refusal.problems)? {
        Task::Run(settings) => settings,
        Task::Help(_) | Task::Version => return Ok(HELP.to_owned()),
    };
    let runtime = tokio::runtime::Runtime::new().map_err(|error| vec![error.to_string()])?;
    if words[0] == "check" {
        return runtime.block_on(check(&settings));
    }
    runtime.block_on(DataDir::of(&settings).undo_takeover()).map_err(|problem| vec![problem])?;
    Ok(format!("{} belongs to etcd again\n", settings.data_dir))
}

/// Changes to the working directory of a process, and returns its arguments and variables.
pub(crate) fn enter_process(pid: &str) -> Result<Invocation, Vec<String>> {
    let number: u32 = pid.parse().map_err(|_| vec![format!("--pid: {pid:?} is not a number")])?;
    let process = Path::new("/proc").join(number.to_string());
    let failed = |error| vec![format!("cannot inspect process {number}: {error}")];
    let (arguments, variables) =
        (fs::read(process.join("cmdline")), fs::read(process.join("environ")));
    let (arguments, variables) = (arguments.map_err(failed)?, variables.map_err(failed)?);
    env::set_current_dir(process.join("cwd")).map_err(failed)?;
    let text = |bytes| OsStr::from_bytes(bytes).to_owned();
    let variables = strings(&variables).filter_map(|pair| {
        let equals = pair.iter().position(|byte| *byte == b'=')?;
        Some((text(&pair[..equals]), text(&pair[equals + 1..])))
    });
    Ok((strings(&arguments).map(text).collect(), variables.collect()))
}

/// Splits a list of strings that each end with a zero byte.
fn strings(bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    bytes.strip_suffix(b"\0").unwrap_or(bytes).split(|byte| *byte == 0)
}

async fn check(settings: &Settings) -> Result<String, Vec<String>> {
    let (config, place) = (&settings.config, DataDir::of(settings));
    let etcd_runs = place.etcd_runs().await;
    let files = place.check_takeover(config, !etcd_runs).await;
    let has_peers = files.as_ref().is_ok_and(Checked::has_peers);
    let credentials = preflight::check_credentials(config, has_peers).await;
    let (member, warnings) =
        match (files, credentials, preflight::check_addresses(config, etcd_runs).await) {
            (Ok(member), Ok(warnings), Ok(())) => (member, warnings),
            (files, credentials, addresses) => {
                return Err([files.err(), credentials.err(), addresses.err()]
                    .into_iter()
                    .flatten()
                    .collect());
            }
        };
    let list = |ids: &BTreeSet<u64>| ids.iter().map(|id| format!(" {id:x}")).collect::<String>();
    let mut lines: Vec<_> =
        settings.warnings.iter().chain(&warnings).map(|it| format!("warning: {it}")).collect();
    lines.push(format!("voters:{}", list(&member.members.voters)));
    if !member.members.learners.is_empty() {
        lines.push(format!("learners:{}", list(&member.members.learners)));
    }
    if etcd_runs {
        lines.push(
            "etcd is running, so its keys were not read; the takeover checks them".to_owned(),
        );
    }
    let (id, cluster) = (member.member_id, member.cluster_id);
    lines.push(format!("detcd can take over member {id:x} of cluster {cluster:x}\n"));
    Ok(lines.join("\n"))
}
