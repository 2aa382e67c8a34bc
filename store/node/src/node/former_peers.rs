//! Stops a member that has founded a second cluster after it lost its disk.
//!
//! A lone founder cannot tell its first start from a start after the loss of its disk. If its cluster had grown, the
//! other members call it soon, so it listens for them before it founds a cluster. If they call only later, the member
//! stops. From then on, it listens at every start while it is alone.

use std::sync::Arc;

use detcd_config::Config;
use detcd_membership::bootstrap;
use detcd_replica::peer::Callers;
use detcd_runtime::{Disk, Runtime};

/// An empty file which shows that former peers have called.
const MARKER: &str = "former-peers";

/// Makes later starts listen for former peers. Returns the reason to stop.
pub(super) async fn remember<R: Runtime>(disk: Arc<dyn Disk>, peer: u64) -> String {
    let created = R::blocking(move || disk.open(MARKER, true).and_then(|_| disk.sync_dir())).await;
    if let Err(error) = created {
        tracing::warn!(%error, "cannot create the file {MARKER}");
    }
    reason(peer)
}

/// Fails if former peers have called in an earlier run and still do. Only for a member without peers, and before it
/// serves any.
pub(super) async fn check<R: Runtime>(
    config: &Config,
    disk: Arc<dyn Disk>,
    callers: &Callers,
) -> Result<(), String> {
    let names = R::blocking(move || disk.list()).await.map_err(|error| error.to_string())?;
    if !names.iter().any(|name| name == MARKER) {
        return Ok(());
    }
    R::sleep(bootstrap::listening_time(config, true)).await;
    callers.find_early(|_| true).map_or(Ok(()), |peer| Err(reason(peer)))
}

fn reason(peer: u64) -> String {
    format!(
        "member {peer:x} of another cluster with the same ID counts this member as one of its own: \
         this member has lost its data and founded a second cluster, and the first one lacks what \
         was written here since. To return to the first cluster, remove this member there, add it \
         anew, and start it on an empty data directory with --initial-cluster-state=existing. To \
         keep this cluster instead, stop all members of the first one"
    )
}
