//! Receives and verifies snapshot files.

use std::io;
use std::path::Path;

use detcd_api::etcdserverpb::RangeRequest;
use detcd_ctl::cli::{Global, Save, Snapshot};
use detcd_ctl::failure::Failure;
use detcd_ctl::offline::verify::Verdict;
use detcd_ctl::session::Session;
use detcd_ctl::{command, discovery, offline};

use crate::output::message;

/// Saves and syncs a snapshot of the first endpoint that is up to date.
pub(crate) async fn receive(cluster: &Global, to: &Path) -> Result<(), String> {
    let cluster = discovery::with_endpoints(cluster).await.map_err(message)?;
    let mut problems = Vec::new();
    for endpoint in &cluster.endpoints {
        let member = Global { endpoints: vec![endpoint.clone()], ..cluster.clone() };
        match receive_from(member, to).await {
            Ok(()) => return Ok(()),
            Err(failure) => problems.push(format!("{endpoint}: {}", message(failure))),
        }
    }
    Err(format!("cannot get a snapshot: {}", problems.join("; ")))
}

async fn receive_from(member: Global, to: &Path) -> Result<(), Failure> {
    // A partitioned member still serves snapshots of its stale state. So first make a linearizable read, which succeeds
    // only if the member is up to date.
    let session = Session::open(&member).await?;
    let read = session.repeat(|| {
        let mut kv = session.client.kv();
        let request = RangeRequest { count_only: true, ..RangeRequest::key("health") };
        async move { kv.range(request).await }
    });
    read.await.map_err(|failure| failure.because("cannot confirm that the member has a quorum"))?;
    let save = Snapshot::Save(Save { arguments: vec![to.display().to_string()] });
    // Disable the per-request timeout, which is too short for a download. The caller enforces `--timeout` instead.
    command::snapshot::run(&save, &Global { command_timeout: None, ..member }, &mut |_| {}).await
}

/// Checks a snapshot file. On Linux, the file is first evicted from the page cache, so that the check reads the disk.
pub(crate) async fn verify(path: &Path) -> io::Result<Verdict> {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(std::fs::File::open(path)?, 0, None, rustix::fs::Advice::DontNeed);
    let path = path.display().to_string();
    tokio::task::spawn_blocking(move || offline::verify::verify(&path)).await?
}
