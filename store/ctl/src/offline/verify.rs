//! Checks that a snapshot file can be restored.

use detcd_node::etcd_format::SnapshotContent;

use super::file::{SnapshotPath, damaged};
use crate::failure::Failure;

/// Checks the hash and decodes every row, as `snapshot restore` does. Returns the snapshot's revision.
pub fn verify(path: &str) -> Result<i64, Failure> {
    let file = SnapshotPath::open(path)?;
    file.check_hash().map_err(|_| Failure::error("its SHA-256 hash is missing or wrong"))?;
    file.begin("checking the keys");
    let content = SnapshotContent::open(&file).map_err(damaged)?;
    let machine = content.state().and_then(|state| content.machine(state));
    Ok(machine.map_err(damaged)?.revision())
}
