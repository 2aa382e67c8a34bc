//! Manages the limit on open file descriptors, which files and connections share.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Descriptors reserved for the log, the database, snapshots and connections to peers.
const RESERVED: u64 = 256;
/// A higher limit reserves one part in this many, because a large database has thousands of files.
const RESERVED_SHARE: u64 = 8;

/// The soft limit to request if the hard limit is unlimited, as it usually is on macOS. macOS may refuse a soft limit
/// above its `OPEN_MAX` constant, which has this value.
const OPEN_MAX: u64 = 10_240;

/// Raises the soft limit on open files to the hard limit, as the Go runtime does for etcd. The usual soft limit of
/// 1,024 only protects programs that use the `select` system call.
pub fn raise_descriptor_limit() {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.unwrap_or(OPEN_MAX);
    if limit.current.is_none_or(|current| current >= wanted) {
        return;
    }
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), ..limit }) {
        tracing::warn!(%error, ?limit, "cannot raise the limit on open files");
    }
}

/// How many accepted connections the limit on open file descriptors allows.
pub(super) fn connections_max() -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(limit - RESERVED.clamp(limit / RESERVED_SHARE, limit / 2)).unwrap_or(usize::MAX)
}
