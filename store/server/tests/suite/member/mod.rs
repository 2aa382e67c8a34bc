//! Starts a member with real files and sockets for a test.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use detcd_config::Config;
use detcd_node::node::{Environment, Node};
use detcd_raft::observer::NoObserver;
use detcd_runtime::tokio::{DirectoryDisk, TcpNetwork, TokioRuntime};
use detcd_server::ApiRouter;

/// Clients in these tests pass their requests directly to the member, without a network connection.
pub(crate) type Channel = ApiRouter<TokioRuntime>;

/// The only member of a new cluster, with etcd's default ids. Dropping this value stops the member and deletes its
/// files.
pub(crate) struct Member {
    node: Option<Node<TokioRuntime>>,
    directory: PathBuf,
}

static STARTED: AtomicU64 = AtomicU64::new(0);

impl Member {
    pub(crate) fn answers(&self) -> Channel {
        self.node.as_ref().unwrap().answers()
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        drop(self.node.take());
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

pub(crate) async fn start() -> Member {
    start_with(Config::default()).await
}

/// Starts a member in a new directory. Overrides the listen URLs in `config` with ephemeral loopback ports.
pub(crate) async fn start_with(config: Config) -> Member {
    let number = STARTED.fetch_add(1, Ordering::Relaxed);
    let name = format!("detcd-test-{}-{number}", std::process::id());
    let directory = std::env::temp_dir().join(name);
    let environment = Environment {
        network: Arc::new(TcpNetwork),
        disk: Arc::new(DirectoryDisk::open(&directory).unwrap()),
        observer: Arc::new(NoObserver),
    };
    let config = Config {
        listen_client_urls: vec!["http://127.0.0.1:0".to_owned()],
        listen_peer_urls: vec!["http://127.0.0.1:0".to_owned()],
        ..config
    };
    let node = detcd_embed::start(config, environment).await.unwrap();
    node.replica().read_barrier().await.unwrap();
    Member { node: Some(node), directory }
}
