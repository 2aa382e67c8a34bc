//! The `watch` command.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::process::{Command, Stdio};

use detcd_api::etcdserverpb::{WatchCreateRequest, WatchResponse};
use detcd_api::mvccpb::Event;
use detcd_runtime::Runtime as _;
use detcd_runtime::tokio::TokioRuntime;

use super::watch_prompt;
use crate::cli::{Global, Watch};
use crate::failure::{Failure, Result};
use crate::key_range::KeyRange;
use crate::output::Say;
use crate::print::{Answer, Style, quoted};
use crate::resumable_watch::ResumableWatch;
use crate::session::Session;

/// Builds the create request. The key range comes from the arguments, or from `ETCDCTL_WATCH_KEY` and
/// `ETCDCTL_WATCH_RANGE_END`.
pub fn request(watch: &Watch, global: &Global) -> Result<WatchCreateRequest> {
    let (key, end) = (&global.watch_key, &global.watch_range_end);
    let mut given: Vec<&OsStr> = match (key.is_empty(), end.is_empty()) {
        (true, true) => watch.arguments.iter().map(OsString::as_os_str).collect(),
        (true, false) => {
            let text = "ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END=";
            return Err(Failure::arguments(format!("{text}{end:?}")));
        }
        (false, _) if !watch.arguments.is_empty() => {
            let text = "bad number of arguments (found conflicting environment key)";
            return Err(Failure::arguments(text));
        }
        (false, true) => vec![key.as_ref()],
        (false, false) => vec![key.as_ref(), end.as_ref()],
    };
    if given.len() > 2 {
        notice!("Warning: with more than two arguments, only the first key is watched");
        given.truncate(1);
    }
    let KeyRange { key, end } = match given.as_slice() {
        [key] if watch.prefix => KeyRange::prefix(key.as_bytes()),
        [key] => KeyRange::one(key.as_bytes()),
        [_, _] if watch.prefix => {
            let text = "`range_end` and `--prefix` are mutually exclusive";
            return Err(Failure::arguments(text));
        }
        [key, end] => KeyRange::between(key.as_bytes(), end.as_bytes()),
        _ => return Err(Failure::arguments("bad number of arguments")),
    };
    Ok(WatchCreateRequest {
        start_revision: watch.rev,
        prev_kv: watch.prev_kv,
        progress_notify: watch.progress_notify,
        ..WatchCreateRequest::between(key, end)
    })
}

/// Prints events until the server cancels the watch.
pub async fn run(watch: &Watch, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    if watch.interactive {
        return watch_prompt::run(global, style, say).await;
    }
    let create = request(watch, global)?;
    let session = Session::open(global).await?;
    let mut watching = ResumableWatch::new(session, create);
    loop {
        let response = watching.next().await?;
        let is_canceled = response.canceled;
        show(response, &watch.command, style, say).await?;
        if is_canceled {
            return Err(Failure::interrupted("watch is canceled by the server"));
        }
    }
}

/// Prints a response, and runs the user's command for each event.
pub(super) async fn show(
    response: WatchResponse,
    command: &[OsString],
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    let revision = response.header.as_ref().map_or(0, |header| header.revision);
    let events = if command.is_empty() { Vec::new() } else { response.events.clone() };
    if response.canceled {
        tell_reason(&response);
    }
    let is_progress = response.events.is_empty() && !response.canceled;
    if is_progress {
        // etcdctl prints this line in every format.
        say(format!("progress notify: {revision}\n").as_bytes());
    }
    say(&style.print(&Answer::Watch(response))?);
    for event in &events {
        execute(command, revision, event).await?;
    }
    Ok(())
}

fn tell_reason(response: &WatchResponse) {
    let (compacted, reason) = (response.compact_revision, &response.cancel_reason);
    if compacted > 0 {
        notice!("watch was canceled (etcdserver: mvcc: required revision has been compacted)");
        notice!("the history before revision {compacted} is compacted");
    } else if !reason.is_empty() {
        notice!("watch was canceled ({reason})");
    }
}

/// Runs the user's command, and passes the event in the same `ETCD_WATCH_*` environment variables
/// as etcdctl.
async fn execute(command: &[OsString], revision: i64, event: &Event) -> Result<()> {
    let [program, arguments @ ..] = command else { return Ok(()) };
    let (key, value) = event.kv.as_ref().map_or((&b""[..], &b""[..]), |kv| (&kv.key, &kv.value));
    let kind = event.r#type().as_str_name();
    let mut child = Command::new(program);
    child.stdin(Stdio::null());
    child.args(arguments).env("ETCD_WATCH_REVISION", revision.to_string());
    child.env("ETCD_WATCH_EVENT_TYPE", quoted(kind.as_bytes()));
    child.env("ETCD_WATCH_KEY", quoted(key)).env("ETCD_WATCH_VALUE", quoted(value));
    let program = program.display().to_string();
    let problem = match TokioRuntime::blocking(move || child.status()).await {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    Err(Failure::error(format!("command {program:?} failed: {problem}")))
}
