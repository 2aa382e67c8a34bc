#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "the tool writes the user's files"
)]
//! The `snapshot save` command.

use std::fs::{File, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;

use detcd_api::etcdserverpb::SnapshotRequest;
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::AsyncRuntime;

use super::ids;
use crate::cli::{Global, Save, Snapshot};
use crate::failure::{Failure, Result};
use crate::offline;
use crate::output::Say;
use crate::progress::Progress;
use crate::session::Session;

/// A snapshot contains all data, including password hashes, so only its owner may read it.
const MODE: u32 = 0o600;
/// One large sync at the end would stall the writes of a member on the same disk.
const SYNC_BYTES: usize = 16 << 20;

pub async fn run(snapshot: &Snapshot, global: &Global, say: &mut impl Say) -> Result<()> {
    // Newer releases of etcd have `status` and `restore` only in etcdutl.
    let command = match snapshot {
        Snapshot::Save(save) => return self::save(save, global, say).await,
        Snapshot::Status { arguments } => {
            offline::cli::Snapshot::Status { arguments: arguments.clone() }
        }
        Snapshot::Restore(restore) => offline::cli::Snapshot::Restore(restore.clone()),
    };
    notice!("Deprecated: use `detcdutl snapshot` instead.");
    say(&offline::snapshot(&command, &global.write_out).await?);
    Ok(())
}

/// Downloads to `<path>.part` and then renames the file, so that `<path>` never holds a partial snapshot.
async fn save(save: &Save, global: &Global, say: &mut impl Say) -> Result<()> {
    let path = ids::one(&save.arguments, "snapshot save expects one argument <filename>")?;
    if global.endpoints.len() != 1 {
        let endpoints = global.endpoints.join(" ");
        return Err(Failure::interrupted(format!(
            "snapshot must be requested to one selected node, not multiple [{endpoints}]"
        )));
    }
    let part = format!("{path}.part");
    let (version, mut file) = match global.command_timeout {
        // A large snapshot takes long, so it has a time limit only if the user gives one.
        None => receive(&part, global).await?,
        Some(limit) => TokioRuntime::timeout(limit, receive(&part, global))
            .await
            .map_err(|_| Failure::interrupted("context deadline exceeded"))??,
    };
    std::fs::rename(&part, path).map_err(|error| told(&part, "rename", &error))?;
    file.is_complete = true;
    say(format!("Snapshot saved at {path}\n").as_bytes());
    if !version.is_empty() {
        say(format!("Server version {version}\n").as_bytes());
    }
    Ok(())
}

/// Removes the temporary file when the command fails.
struct PartFile<'a> {
    path: &'a str,
    is_complete: bool,
}

impl Drop for PartFile<'_> {
    fn drop(&mut self) {
        if !self.is_complete {
            // Ignore a failed removal, so that the command reports its original error.
            let _ = std::fs::remove_file(self.path);
        }
    }
}

async fn receive<'a>(part: &'a str, global: &Global) -> Result<(String, PartFile<'a>)> {
    let session = Session::open_for_rescue(&global.endpoints[0], global).await?;
    if session.has_local_token() {
        notice!("Warning: the member has no quorum, so its snapshot may lack the latest writes");
    }
    let mut file = create(part).map_err(|error| told(part, "open", &error))?;
    let created = PartFile { path: part, is_complete: false };
    let mut stream = session.client.maintenance().snapshot(SnapshotRequest {}).await?.into_inner();
    let (mut version, mut bytes, mut remaining) = (String::new(), 0, 0);
    let mut progress = Progress::new("saving the snapshot");
    while let Some(piece) = stream.message().await? {
        version = piece.version;
        bytes += piece.blob.len();
        remaining = piece.remaining_bytes;
        progress.at(bytes as u64, bytes as u64 + remaining);
        file.write_all(&piece.blob).map_err(|error| told(part, "write", &error))?;
        if bytes % SYNC_BYTES < piece.blob.len() {
            file.sync_data().map_err(|error| told(part, "sync", &error))?;
        }
    }
    // A complete snapshot is a multiple of 512 bytes, followed by a 32-byte SHA-256 hash.
    if remaining != 0 || bytes % 512 != 32 {
        let text = format!("snapshot file is incomplete: {bytes} bytes, {remaining} more follow");
        return Err(Failure::interrupted(text));
    }
    file.sync_all().map_err(|error| told(part, "sync", &error))?;
    Ok((version, created))
}

fn create(part: &str) -> std::io::Result<File> {
    OpenOptions::new().write(true).create(true).truncate(true).mode(MODE).open(part)
}

fn told(path: &str, what: &str, error: &std::io::Error) -> Failure {
    Failure::interrupted(format!("could not {what} {path} ({error})"))
}
