//! The `lock` command.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, ExitStatus, Stdio};

use detcd_api::etcdserverpb::RangeRequest;
use detcd_api::v3lockpb::{LockRequest, LockResponse, UnlockRequest};
use detcd_runtime::Runtime as _;
use detcd_runtime::tokio::TokioRuntime;

use super::lease_session::{Interrupts, LeaseSession};
use crate::cli::{Global, Lock};
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::{Answer, Style};
use crate::session::{Session, repeated, sent};

const EXPIRED: &str = "session expired";

/// Holds a lock while a command runs, or until the program is interrupted.
pub async fn run(lock: &Lock, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let [name, command @ ..] = lock.arguments.as_slice() else {
        let refusal = "lock takes a lock name argument and an optional command to execute";
        return Err(Failure::arguments(refusal));
    };
    let mut interrupts = Interrupts::noticed()?;
    let session = Session::open(global).await?;
    let mut lease_session = LeaseSession::begin(&session, lock.ttl).await?;
    let holding = async {
        let held = interrupts.cancel(acquire(&mut lease_session, name.as_bytes())).await?;
        let ended = if command.is_empty() {
            show(lease_session.session().await?, &held, style, say).await?;
            lease_session.hold(&mut interrupts, EXPIRED).await?;
            Ok(())
        } else {
            under(&held, command, &mut lease_session).await
        };
        // If both the command and the unlock fail, report the command's exit code.
        ended.and(unlock(&mut lease_session, held).await)
    };
    let done = holding.await;
    lease_session.end().await;
    done
}

/// Waits for the lock without a time limit.
async fn acquire(lease_session: &mut LeaseSession, name: &[u8]) -> Result<LockResponse> {
    let winning = lease_session.win(|session, lease| {
        let request = LockRequest { name: name.to_owned().into(), lease };
        async move { session.client.lock().lock(request).await }
    });
    winning.await?.ok_or_else(|| Failure::error(EXPIRED))
}

async fn unlock(lease_session: &mut LeaseSession, held: LockResponse) -> Result<()> {
    let session = lease_session.session().await?;
    let request = UnlockRequest { key: held.key };
    sent!(session, lock.unlock(request)).await.map(drop)
}

async fn show(
    session: &Session,
    held: &LockResponse,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let found = repeated!(session, kv.range(RangeRequest::key(held.key.clone()))).await?;
    if found.kvs.is_empty() {
        return Err(Failure::error("lock lost on init"));
    }
    say(&style.print(&Answer::Range(found))?);
    Ok(())
}

/// Runs `command` while renewing the lock's lease. The command's exit code becomes this program's.
async fn under(
    held: &LockResponse,
    command: &[OsString],
    lease_session: &mut LeaseSession,
) -> Result<()> {
    let [program, arguments @ ..] = command else { return Ok(()) };
    let mut child = Command::new(program);
    child.stdin(Stdio::null());
    let revision = held.header.as_ref().map_or(0, |header| header.revision);
    child.args(arguments).env("ETCD_LOCK_KEY", OsStr::from_bytes(&held.key));
    child.env("ETCD_LOCK_REV", revision.to_string());
    let running = TokioRuntime::blocking(move || child.status());
    let mut running = std::pin::pin!(running);
    let ended = tokio::select! {
        biased;
        ended = &mut running => ended,
        // The command is not killed when the lock is lost. It can check the lock's key itself.
        () = lease_session.expired() => {
            notice!("Warning: the lock is lost, but the command still runs");
            running.await
        }
    };
    match ended {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(failed(status)),
        Err(error) => Err(Failure::error(format!("exec: {program:?}: {error}"))),
    }
}

/// Turns the exit status of a command into this program's exit code.
fn failed(status: ExitStatus) -> Failure {
    let code = status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1);
    let text = match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit status {code}"),
        (None, signal) => format!("signal: {}", signal.unwrap_or(0)),
    };
    Failure { text: Some(text), code }
}
