//! Finds and starts a real etcd with its tools.

use std::path::{Path, PathBuf};
use std::process::Command;

use launcher::{MemberFlags, Process, initial_cluster};

use super::etcdctl::Etcdctl;

#[derive(Debug, Clone)]
pub struct Release {
    pub etcd: PathBuf,
    pub etcdctl: Etcdctl,
    /// `etcdutl`, or `etcdctl` before release 3.5.
    pub offline_tool: PathBuf,
}

impl Release {
    /// Finds etcd in the folder that `ETCD_BINARIES` names, or else where `.ci/install` has unpacked it.
    pub fn find() -> Self {
        let unpacked = Path::new(env!("CARGO_MANIFEST_DIR")).join("target/releases/etcd-apt");
        let folder = std::env::var_os("ETCD_BINARIES").map_or(unpacked, PathBuf::from);
        let [etcd, etcdctl, etcdutl] = ["etcd", "etcdctl", "etcdutl"].map(|name| folder.join(name));
        assert!(
            etcd.is_file(),
            "there is no {}: run .ci/install, or name etcd's folder in ETCD_BINARIES",
            etcd.display()
        );
        Self {
            etcd,
            etcdctl: Etcdctl::at(&etcdctl),
            offline_tool: if etcdutl.is_file() { etcdutl } else { etcdctl },
        }
    }

    /// Starts a single member.
    pub fn start(&self, data_dir: &Path) -> Server {
        let flags =
            MemberFlags::on_free_ports("default", data_dir.to_owned()).expect("two ports are free");
        let mut command = Command::new(&self.etcd);
        command.args(flags.server()).arg("--log-level=error");
        let endpoint = flags.address();
        let process = Process::spawn_logged(
            command.arg(initial_cluster(&[flags])),
            &data_dir.with_extension("log"),
        );
        Server { _process: process.expect("etcd can be started"), endpoint }
    }
}

/// A running etcd process, which is killed when this value is dropped.
#[derive(Debug)]
pub struct Server {
    _process: Process,
    /// The client address as `host:port`.
    pub endpoint: String,
}
