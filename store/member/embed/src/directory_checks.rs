//! Refuses directories in which a member would lose data. The daemon shares these checks.

use std::io;
use std::path::Path;

use detcd_node::runtime::Disk;
use detcd_node::runtime::tokio::{MemberFolders, ReadOnlyDirectory};
use detcd_node::{repair, storage, wal};

/// Exists while `detcd takeover undo` removes detcd's files.
pub const UNDO_MARKER: &str = "undo";

pub fn check_undo(folders: &MemberFolders) -> io::Result<()> {
    if folders.database.join(UNDO_MARKER).exists() {
        return Err(io::Error::other("`detcd takeover undo` was interrupted; run it again"));
    }
    Ok(())
}

/// Fails if there is a database but no write-ahead log, or if the log is in the wrong
/// directory. The member would otherwise start as a new member.
pub fn check_log(
    disk: &dyn Disk,
    folders: &MemberFolders,
    wal_dir: Option<&Path>,
) -> io::Result<()> {
    let names = disk.list()?;
    let has_log = names.iter().any(|name| wal::is_segment(name));
    let has_database = names.iter().any(|name| name == storage::STATE_FILE);
    let is_rejoining = names.iter().any(|name| repair::Marker::parse(name).is_some());
    let usual =
        MemberFolders::find(&folders.member, None).map_or(folders.member.clone(), |it| it.log);
    let if_lost =
        "if the log is lost and a quorum of other members runs, move the data directory away";
    let problem = match wal_dir {
        Some(wal) if folders.has_outside_log() && has_log_files(&usual) => format!(
            "the log lies in {}, not in {}: start without --wal-dir, or first move the files \
                 wal-* there",
            usual.display(),
            wal.display()
        ),
        _ if has_log || !has_database || is_rejoining => return Ok(()),
        Some(wal) => {
            format!("its log is not in {}: correct --wal-dir; {if_lost}", wal.display())
        }
        None => format!(
            "its log is missing: if the member was started with --wal-dir, set it again; {if_lost}"
        ),
    };
    Err(io::Error::other(problem))
}

fn has_log_files(directory: &Path) -> bool {
    let names = ReadOnlyDirectory::new(directory).list().unwrap_or_default();
    names.iter().any(|name| wal::is_segment(name))
}
