//! The `undo` command.

use std::io;

use detcd_api::etcdserverpb::RangeRequest;
use detcd_backup_policy::changes::{self, Remedy, Replay};
use detcd_ctl::discovery;
use detcd_ctl::key_range::KeyRange;
use detcd_ctl::session::Session;
use detcd_runtime::tokio::TokioRuntime;

use crate::flags::Undo;
use crate::location::Location;
use crate::moment::MomentFiles;
use crate::output::{message, say, warn};

pub(crate) async fn run(flags: &Undo) -> Result<(), String> {
    let files = MomentFiles::fetch(&Location::new(&flags.place)?, flags.since).await?;
    let replay =
        Replay { route: &files.route, snapshot: &files.snapshot, read: &|name| files.read(name) };
    let cluster = discovery::with_endpoints(&flags.cluster).await.map_err(message)?;
    let (prefix, limit) = (flags.prefix.as_encoded_bytes(), cluster.limit());
    let KeyRange { key, end } = KeyRange::prefix(prefix);
    let keys = (prefix, RangeRequest::between(key, end));

    let session = Session::open(&cluster).await.map_err(message)?;
    let undo = changes::Undo::plan::<TokioRuntime>(&replay, &session.client, keys, limit).await?;
    for (remedy, key, is_leased) in undo.remedies() {
        let key = key.escape_ascii();
        let note = if is_leased { " (its lease is alive: it may be a lock)" } else { "" };
        say(&match remedy {
            Remedy::Create => format!("create {key}{note}"),
            Remedy::Revert => format!("revert {key}{note}"),
            Remedy::Delete => format!("delete {key}{note}"),
            Remedy::Skip => format!("skip   {key} (its lease has ended)"),
        });
    }
    let (count, revision) = (undo.count(), files.route.revision);
    if count == 0 {
        say(&format!("nothing to undo since revision {revision}"));
        return Ok(());
    }
    let keys = if count == 1 { "1 key".to_owned() } else { format!("{count} keys") };
    if !undo.is_recognised {
        warn(&format!(
            "cannot compare revision {revision} with the cluster; check that these are its backups"
        ));
    }
    if !flags.yes {
        warn(&format!("type yes to set {keys} back to revision {revision}"));
        if !is_confirmed().await {
            return Err("nothing was changed".to_owned());
        }
    }
    // The token and the connection may have ended during the question.
    let session = Session::open(&cluster).await.map_err(message)?;
    undo.apply::<TokioRuntime>(&replay, &session.client, limit).await?;
    say(&format!("set {keys} back to revision {revision}"));
    Ok(())
}

async fn is_confirmed() -> bool {
    let line = tokio::task::spawn_blocking(|| io::stdin().lines().next()).await;
    matches!(line, Ok(Some(Ok(line))) if line.trim() == "yes")
}
