//! Refuses a move that would harm etcd, or after which the member could not run.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use detcd_node::takeover::Checked;

use crate::data_dir::DataDir;

/// Room for the next log files of etcd and detcd.
const SPARE_BYTES: u64 = 256 << 20;

pub(super) fn check_process(pid: i32, place: &DataDir) -> Result<(), String> {
    let identity = |path: &Path| fs::metadata(path).map(|it| (it.dev(), it.ino(), it.uid())).ok();
    let (process, database) = (Path::new("/proc").join(pid.to_string()), place.etcd_database());
    let open = fs::read_dir(process.join("fd"));
    let open = open.map_err(|error| format!("cannot inspect process {pid}: {error}"))?;
    let wanted = identity(&database);
    let mut open = open.flatten().filter_map(|file| identity(&file.path()));
    let Some((_, _, owner)) = open.find(|file| Some(*file) == wanted) else {
        return Err(format!(
            "process {pid} does not use {}: name etcd's process, and run this command where etcd's paths are valid",
            database.display()
        ));
    };
    if owner != rustix::process::geteuid().as_raw() {
        return Err(format!(
            "etcd's files belong to user {owner}: run this command as that user, so that detcd's files do too"
        ));
    }
    if fs::read_link(process.join("ns/net")).ok() != fs::read_link("/proc/self/ns/net").ok() {
        return Err(format!(
            "etcd has another network: run this command with `nsenter --net --target {pid}`"
        ));
    }
    Ok(())
}

/// A full disk would stop etcd.
pub(super) fn check_space(place: &DataDir) -> Result<(), String> {
    let database = place.etcd_database();
    let failed = |error: std::io::Error| format!("cannot measure {}: {error}", database.display());
    let needed = 2 * fs::metadata(&database).map_err(failed)?.len() + SPARE_BYTES;
    let disk = rustix::fs::statvfs(place.folders().map_err(failed)?.database)
        .map_err(|error| failed(error.into()))?;
    match disk.f_bavail.saturating_mul(disk.f_frsize) {
        free if free >= needed => Ok(()),
        free => Err(format!(
            "a snapshot and its conversion need {} MiB, but the disk has {} MiB: free some space",
            needed >> 20,
            free >> 20
        )),
    }
}

pub(super) fn check_member(version: &str, member: &Checked) -> Result<(), String> {
    let advice = "stop etcd and start detcd with the same flags instead";
    match numbers(version)[..] {
        _ if !member.members.learners.is_empty() => {
            Err("a learner cannot take part in a live takeover: promote or remove it".to_owned())
        }
        [3, 5, 0..5, ..] if !member.has_peers() => Err(format!(
            "a single member of etcd {version} can lose an acknowledged write when it is killed: {advice}"
        )),
        [3, 5..=7, ..] => Ok(()),
        _ => Err(format!("a live takeover needs etcd 3.5 to 3.7, not {version}: {advice}")),
    }
}

/// These releases can commit their applied index before the changes of that entry (etcd issue 13766).
pub(super) fn has_unreliable_snapshots(version: &str) -> bool {
    matches!(numbers(version)[..], [3, 5, 0..3, ..])
}

fn numbers(version: &str) -> Vec<u32> {
    version.split(['.', '-']).map_while(|it| it.parse().ok()).collect()
}
