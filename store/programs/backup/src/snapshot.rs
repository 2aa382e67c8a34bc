//! Receives and verifies snapshot files.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use detcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use detcd_backup_policy::changes::Summary;
use detcd_bolt::ReadAt;
use detcd_ctl::cli::{Global, Save, Snapshot};
use detcd_ctl::failure::Failure;
use detcd_ctl::offline::verify::Verdict;
use detcd_ctl::session::Session;
use detcd_ctl::{command, offline};

/// Makes the read that shows whether a member is up to date.
pub(crate) async fn read(member: &Global, request: RangeRequest) -> Result<RangeResponse, Failure> {
    let session = Session::open(member).await?;
    let read = session.repeat(|| async { session.client.kv().range(request.clone()).await });
    read.await.map_err(|failure| failure.because("cannot confirm that the member has a quorum"))
}

/// Saves and syncs a snapshot.
pub(crate) async fn receive(member: &Global, to: &Path) -> Result<(), Failure> {
    let save = Snapshot::Save(Save { arguments: vec![to.display().to_string()] });
    // Disable the per-request timeout, which is too short for a download. The caller enforces `--timeout` instead.
    let member = Global { command_timeout: None, ..member.clone() };
    command::snapshot::run(&save, &member, &mut |_| {}).await
}

pub(crate) async fn verified_revision(file: &Path) -> io::Result<i64> {
    match verify(file).await? {
        Verdict::Good { revision } => Ok(revision),
        Verdict::Damaged(damage) => Err(io::Error::other(damage)),
    }
}

/// Checks a snapshot file. On Linux, the file is first evicted from the page cache, so that the check reads the disk.
pub(crate) async fn verify(path: &Path) -> io::Result<Verdict> {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(File::open(path)?, 0, None, rustix::fs::Advice::DontNeed);
    let path = path.display().to_string();
    tokio::task::spawn_blocking(move || offline::verify::verify(&path)).await?
}

#[derive(Clone)]
pub(crate) struct OpenSnapshot(Arc<File>);

impl OpenSnapshot {
    pub(crate) fn new(path: &Path) -> Result<Self, String> {
        File::open(path)
            .map(|file| Self(Arc::new(file)))
            .map_err(|error| format!("cannot read {}: {error}", path.display()))
    }

    pub(crate) async fn summarize(self) -> Result<Summary, String> {
        let summary = tokio::task::spawn_blocking(move || Summary::of(&self)).await;
        summary.map_err(|error| error.to_string())?
    }

    /// The SHA-256 hash with which the file ends.
    pub(crate) fn hash(&self) -> io::Result<[u8; 32]> {
        let mut hash = [0; 32];
        self.read_at(self.size()?.saturating_sub(32), &mut hash).map(|()| hash)
    }
}

impl ReadAt for OpenSnapshot {
    fn size(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }
}
