//! The versions that a member reports.

use detcd_machine::Version;

/// The etcd release whose behaviour this server implements.
pub const ETCD_COMPATIBLE_VERSION: &str = "3.7.1";

/// The version that `--version` prints.
pub const SERVER: &str = ETCD_COMPATIBLE_VERSION;

/// The commit of the build, if it is known.
pub const GIT_SHA: &str = match option_env!("DETCD_GIT_SHA") {
    Some(sha) => sha,
    None => "unknown",
};

/// The minimum compiler version.
pub const RUST: &str = env!("CARGO_PKG_RUST_VERSION");

/// The version of etcd's storage format. As in etcd, it follows the cluster version, so an older etcd accepts the
/// snapshots of a downgraded cluster.
pub fn storage(cluster: Option<Version>) -> String {
    let own = || ETCD_COMPATIBLE_VERSION.parse().expect("the constant is a version");
    format!("{}.0", cluster.unwrap_or_else(own))
}
