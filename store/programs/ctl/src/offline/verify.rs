//! Checks that a snapshot file can be restored.

use std::io;

use detcd_etcd_format::SnapshotContent;

use super::file::SnapshotPath;

#[derive(Debug)]
pub enum Verdict {
    Good { revision: i64 },
    Damaged(String),
}

/// Checks the hash and decodes every row, as `snapshot restore` does. Fails only if the file cannot be read.
pub fn verify(path: &str) -> io::Result<Verdict> {
    let file = SnapshotPath::open(path)
        .map_err(|failure| io::Error::other(failure.text.unwrap_or_default()))?;
    let verdict = check(&file);
    match file.read_error() {
        Some(error) => Err(io::Error::other(error.clone())),
        None => Ok(verdict),
    }
}

fn check(file: &SnapshotPath) -> Verdict {
    file.begin("checking the hash");
    if file.check_hash().is_err() {
        return Verdict::Damaged("its SHA-256 hash is missing or wrong".to_owned());
    }
    file.begin("checking the keys");
    match SnapshotContent::open(file).and_then(|content| content.machine(content.state()?)) {
        Ok(machine) => Verdict::Good { revision: machine.revision() },
        Err(damage) => Verdict::Damaged(damage.to_string()),
    }
}
