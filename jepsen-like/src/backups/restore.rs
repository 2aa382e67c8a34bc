//! Lists and restores the stored revisions with the commands of an operator.

use std::error::Error;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::process::ExitStatus;

use detcd_api::Client;
use detcd_api::etcdserverpb::RangeRequest;
use jepsen_like::history::KeyValue;
use jepsen_like::http2::connect;
use jepsen_like::workload::{WINDOW_BYTES, convert};
use launcher::{Folder, MemberFlags, initial_cluster};
use tokio::time::timeout;

use super::{coverage, lag};
use crate::cluster::spawn;
use crate::trials::{PATIENCE, eventually};

#[derive(Debug)]
pub(crate) struct Location {
    pub(super) program: PathBuf,
    pub(super) folder: PathBuf,
}

impl Location {
    /// Waits until the job has reached `last`, and returns the revisions that can be restored.
    pub(crate) async fn offered(
        &self,
        last: i64,
    ) -> Result<Vec<RangeInclusive<i64>>, Box<dyn Error>> {
        let reached = async || (lag::stored_revision(&self.folder) >= last).then_some(());
        eventually(&format!("the job does not reach revision {last}"), reached).await?;
        let listing = self.command("list", Vec::new()).await?;
        let offered = coverage::offered(&listing);
        if offered.last().is_none_or(|range| *range.end() < last) {
            return Err(format!("the list does not reach revision {last}: {listing}").into());
        }
        Ok(offered)
    }

    /// Returns all keys of a member that is restored to `revision`.
    pub(crate) async fn keys_at(&self, revision: i64) -> Result<Vec<KeyValue>, Box<dyn Error>> {
        let scratch = scratch()?;
        let member = MemberFlags::on_free_ports("restored", scratch.path().join("data"))?;
        let cluster = initial_cluster(std::slice::from_ref(&member));
        self.command(
            "restore",
            [member.identity(), vec![cluster.clone(), format!("--at={revision}")]].concat(),
        )
        .await?;
        let words =
            [self.program.display().to_string(), cluster].into_iter().chain(member.server());
        let _server = spawn(words, &scratch.path().join("log"))?;
        let read = async |request| {
            let origin = format!("http://{}", member.address()).parse().ok()?;
            let client = Client::new(connect(&member.address(), WINDOW_BYTES).await.ok()?, origin);
            let response = timeout(PATIENCE, client.kv().range(request)).await.ok()?.ok()?;
            Some(convert::range_response(response.into_inner()).kvs)
        };
        // Restored leases may expire before the first read, so it names the revision. No key may be newer.
        let both = async || {
            let keys = read(RangeRequest { revision, ..RangeRequest::all() }).await?;
            let newer =
                read(RangeRequest { min_mod_revision: revision + 1, ..RangeRequest::all() })
                    .await?;
            Some([keys, newer].concat())
        };
        Ok(eventually(&format!("the restored member does not serve revision {revision}"), both)
            .await?)
    }

    pub(super) async fn command(
        &self,
        action: &str,
        flags: Vec<String>,
    ) -> Result<String, Box<dyn Error>> {
        let (status, output) = self.outcome(action, flags).await?;
        if status.success() {
            Ok(output)
        } else {
            Err(format!("`backup {action}` failed: {output}").into())
        }
    }

    pub(super) async fn outcome(
        &self,
        action: &str,
        flags: Vec<String>,
    ) -> Result<(ExitStatus, String), Box<dyn Error>> {
        let scratch = scratch()?;
        let log = scratch.path().join("output");
        let words =
            [&*self.program.to_string_lossy(), "backup", action, &self.folder.to_string_lossy()]
                .map(str::to_owned);
        let mut process = spawn(words.into_iter().chain(flags), &log)?;
        let ended = async || process.try_wait().transpose();
        let status = eventually(&format!("`backup {action}` does not end"), ended).await??;
        Ok((status, std::fs::read_to_string(log)?))
    }
}

fn scratch() -> std::io::Result<Folder> {
    Folder::create(&std::env::temp_dir(), "jepsen-like-restore")
}
