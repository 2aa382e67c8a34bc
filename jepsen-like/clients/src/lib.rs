//! Tests real `detcd` processes with third-party clients.
//!
//! This is a separate workspace, because third-party clients determine its dependencies. The tests
//! need a built daemon, `protoc` (to build the `etcd-client` crate) and an unmodified `etcdctl`.

#[path = "../../../store/programs/daemon/tests/process/daemon.rs"]
pub mod daemon;
pub mod etcd;
pub mod etcdctl;
pub mod foreign;
#[path = "../../../store/programs/daemon/tests/process/load.rs"]
pub mod load;
pub mod transcript;

use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// The path of the `detcd` binary: `DETCD_BIN` if it is set, otherwise the newest build in the
/// workspace.
///
/// # Panics
///
/// If the binary does not exist. Skipping the tests instead would look like a pass.
pub fn daemon_binary() -> PathBuf {
    if let Some(binary) = std::env::var_os("DETCD_BIN") {
        let binary = PathBuf::from(binary);
        assert!(binary.is_file(), "DETCD_BIN is {}, which is no file", binary.display());
        return binary;
    }
    let target = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target");
    let built = ["debug", "release"].map(|profile| target.join(profile).join("detcd"));
    let newest = built.into_iter().filter(|binary| binary.is_file()).max_by_key(|binary| {
        binary.metadata().and_then(|about| about.modified()).unwrap_or(SystemTime::UNIX_EPOCH)
    });
    newest.unwrap_or_else(|| {
        panic!(
            "there is no daemon to test below {}: build it with `cargo build --bin detcd` in \
             the root of the repository, or name one in DETCD_BIN",
            target.display()
        )
    })
}
