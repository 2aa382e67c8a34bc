//! The commands: arguments become requests, and responses become text.

pub mod alarm;
mod arguments;
pub mod auth;
mod benchmark;
pub mod check;
pub mod compaction;
pub mod del;
mod diff;
mod doctor;
pub mod downgrade;
pub mod elect;
pub mod endpoint;
mod export;
pub mod get;
pub(crate) mod ids;
mod import;
pub mod lease;
mod lease_keep_alive;
mod lease_session;
pub mod lock;
pub mod maintenance;
pub mod make_mirror;
pub mod member;
mod memory;
pub mod put;
pub mod role;
pub mod snapshot;
mod top;
mod tree;
pub mod txn;
pub mod user;
pub mod watch;
mod watch_prompt;

use clap::CommandFactory as _;
use detcd_config::version;

use crate::cli::{Cli, Command, Global, Snapshot};
use crate::failure::Result;
use crate::login::Login;
use crate::output::Say;
use crate::print::{Answer, Style};
use crate::session::{Session, sent};
use crate::{completion, discovery, help};

/// The global flags, with discovered endpoints if the command needs a server.
async fn flags(cli: &Cli) -> Result<Global> {
    match &cli.command {
        Command::Version
        | Command::Options
        | Command::Completion(_)
        | Command::Snapshot(Snapshot::Status { .. } | Snapshot::Restore(_)) => {
            Ok(cli.global.clone())
        }
        _ => discovery::with_endpoints(&cli.global).await,
    }
}

/// Runs a command. `say` receives the output for stdout.
pub async fn run(cli: &Cli, say: &mut impl Say) -> Result<()> {
    let global = &flags(cli).await?;
    // Unknown formats are refused before any request is sent.
    let style = &Style::new(global)?;
    let text = match &cli.command {
        Command::Version => versions("etcdctl").into_bytes(),
        Command::Options => help::options(&Cli::command()).into_bytes(),
        Command::Completion(completion) => {
            completion::script(Cli::command(), &cli.program, &completion.arguments)?
        }
        Command::Check(check) => return check::run(check, global, say).await,
        Command::MakeMirror(mirror) => return make_mirror::run(mirror, global, say).await,
        Command::Downgrade(asked) => return downgrade::run(asked, global, style, say).await,
        Command::Watch(watch) => return watch::run(watch, global, style, say).await,
        Command::Endpoint(endpoint) => return endpoint::run(endpoint, global, style, say).await,
        Command::Lease(lease) => return lease::run(lease, global, style, say).await,
        Command::Snapshot(snapshot) => return snapshot::run(snapshot, global, say).await,
        Command::Alarm(alarm) => return alarm::run(alarm, global, style, say).await,
        Command::Defrag(defrag) => return maintenance::defrag(defrag, global, say).await,
        Command::MoveLeader(asked) => {
            return maintenance::move_leader(asked, global, style, say).await;
        }
        Command::Auth(auth) => return auth::auth(auth, global, style, say).await,
        Command::User(user) => return user::run(user, global, style, say).await,
        Command::Role(role) => return role::run(role, global, style, say).await,
        Command::Lock(lock) => return lock::run(lock, global, style, say).await,
        Command::Elect(elect) => return elect::run(elect, global, style, say).await,
        Command::Member(member) => return member::run(member, global, style, say).await,
        Command::Diff(diff) => return diff::run(diff, global, style, say).await,
        Command::Export(export) => return export::run(export, global, style, say).await,
        Command::Import(import) => return import::run(import, global, style, say).await,
        Command::Top(top) => return top::run(top, global, style, say).await,
        Command::Doctor(doctor) => return doctor::run(doctor, global, style, say).await,
        Command::Get(get) if get.tree => return tree::run(get, global, style, say).await,
        Command::Put(put) => {
            let request = put::request(put, put::value_from_stdin(put)?)?;
            let session = Session::open(global).await?;
            style.print(&Answer::Put(sent!(session, kv.put(request)).await?))?
        }
        Command::Get(get) => style.print(&get::run(get, global, style).await?)?,
        Command::Del(del) => {
            let request = del::request(del)?;
            del::warn_of_range(del).await;
            let session = Session::open(global).await?;
            style.print(&Answer::Del(sent!(session, kv.delete_range(request)).await?))?
        }
        Command::Txn(txn) => {
            // On stdin, the password comes before the transaction.
            Login::of(global)?;
            let request = txn::request_from_stdin(txn, say)?;
            let session = Session::open(global).await?;
            style.print(&Answer::Txn(sent!(session, kv.txn(request)).await?))?
        }
        Command::Compaction(compaction) => return compaction::run(compaction, global, say).await,
    };
    say(&text);
    Ok(())
}

/// The output of `version`.
pub(crate) fn versions(tool: &str) -> String {
    let server = version::SERVER;
    let api: Vec<&str> = server.split('.').take(2).collect();
    format!("{tool} version: {server}\nAPI version: {}\n", api.join("."))
}
