//! Finds the folders of a member.

use std::path::Path;
use std::{fs, io};

use detcd_runtime::tokio::{LOCK_FILE, MemberFolders};

/// How the name of a folder begins to which a member has copied its removed files.
pub const RESCUED_PREFIX: &str = "detcd-rescued-";

/// `wal_dir` is empty without that flag.
pub(super) fn find(member: &Path, wal_dir: &str) -> io::Result<MemberFolders> {
    MemberFolders::find(member, (!wal_dir.is_empty()).then_some(wal_dir.as_ref()))
}

/// Whether a restore may use the directory. It may have empty disks in the places of a member's folders.
pub(super) fn is_free(directory: &Path) -> bool {
    let is_harmless = |entry: fs::DirEntry| match &*entry.file_name().to_string_lossy() {
        "member" | "snap" | "wal" => is_free(&entry.path()),
        // `rm -r snap/*` leaves the hidden folder that keeps etcd out.
        ".touch" | "lost+found" | LOCK_FILE => true,
        name => name.starts_with(RESCUED_PREFIX),
    };
    match fs::read_dir(directory) {
        Ok(mut entries) => entries.all(|entry| entry.is_ok_and(is_harmless)),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}
