//! The versions that a member reports.

use std::sync::OnceLock;

use detcd_machine::Version;

/// detcd's own release.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The etcd release whose behaviour this server implements.
pub const ETCD_COMPATIBLE_VERSION: &str = "3.7.1";

/// The version of etcd that `--version` prints.
pub const SERVER: &str = ETCD_COMPATIBLE_VERSION;

/// The value of `DETCD_GIT_SHA` during the build.
#[deprecated(note = "use `commit`")]
pub const GIT_SHA: &str = match option_env!("DETCD_GIT_SHA") {
    Some(sha) => sha,
    None => "unknown",
};

static COMMIT: OnceLock<&str> = OnceLock::new();

/// The commit of the program, or `unknown`.
pub fn commit() -> &'static str {
    COMMIT.get().unwrap_or(&"unknown")
}

/// Names the commit, once. A constant in this package would make every commit rebuild the whole member.
pub fn set_commit(commit: &'static str) {
    _ = COMMIT.set(commit);
}

/// The minimum compiler version.
pub const RUST: &str = env!("CARGO_PKG_RUST_VERSION");

/// The version of etcd's storage format. As in etcd, it follows the cluster version, so an older etcd accepts the
/// snapshots of a downgraded cluster.
pub fn storage(cluster: Option<Version>) -> String {
    let own = || ETCD_COMPATIBLE_VERSION.parse().expect("the constant is a version");
    format!("{}.0", cluster.unwrap_or_else(own))
}
