//! The `snapshot status` command.

use std::collections::BTreeSet;

use detcd_etcd_format::SnapshotContent;

use super::file::{SnapshotPath, damaged};
use super::print::Status;
use crate::failure::Result;

pub(super) fn status(path: &str) -> Result<Status> {
    let file = SnapshotPath::open(path)?;
    file.begin("hashing the file");
    let content = SnapshotContent::open(&file).map_err(damaged)?;
    let mut hash = 0;
    let hashed = content.everything(|name, entry| match entry {
        None => hash = crc32c::crc32c_append(hash, name),
        Some((key, value)) => {
            hash = crc32c::crc32c_append(crc32c::crc32c_append(hash, key), value);
        }
    });
    hashed.map_err(damaged)?;
    file.begin("counting the keys");
    // Like etcd, count each existing key once, and omit deleted keys.
    let mut keys = BTreeSet::new();
    let revision = content.rows(|_, row| {
        match row.value {
            Some(_) => keys.insert(row.key.to_vec()),
            None => keys.remove(row.key),
        };
        Ok(())
    });
    Ok(Status {
        hash,
        revision: revision.map_err(damaged)?,
        total_key: keys.len(),
        total_size: content.size(),
        version: content.version().map_err(damaged)?,
    })
}
