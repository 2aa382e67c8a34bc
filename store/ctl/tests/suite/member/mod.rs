//! Runs a member inside the test process, and runs detcdctl commands against it.

mod port;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use detcd_ctl::cli::Cli;
use detcd_ctl::command;
use detcd_ctl::failure::Failure;
use detcd_node::config::Config;
use detcd_node::node::{Environment, Node, StartError};
use detcd_node::observer::NoObserver;
use detcd_node::runtime::tokio::{DirectoryDisk, TcpNetwork, TokioRuntime};
use openraft_rt::AsyncRuntime as _;

pub(crate) use self::port::Port;

/// Returns a temporary path that is unique to this process and `name`, and deletes any leftover
/// directory at it.
pub(crate) fn directory(name: &str) -> PathBuf {
    let directory = std::env::temp_dir().join(format!("detcd-ctl-{}-{name}", std::process::id()));
    let _ = std::fs::remove_dir_all(&directory);
    directory
}

/// Starts a member on a free port.
pub(crate) async fn start(data_dir: &Path) -> Node<TokioRuntime> {
    start_at(data_dir, "http://127.0.0.1:0").await
}

/// Stops the member and starts it again on its port.
pub(crate) async fn restart(
    node: Node<TokioRuntime>,
    data_dir: &Path,
    port: &Port,
) -> Node<TokioRuntime> {
    detcd_embed::stop(node).await;
    // `stop` does not join openraft's state machine task, which holds the disk. The listener can also outlive the
    // member: a child process of another test holds a copy of it between `fork` and `exec`.
    for _ in 0..6_000 {
        if port.is_free() && DirectoryDisk::open(&data_dir.join("member")).is_ok() {
            return start_at(data_dir, &port.url()).await;
        }
        TokioRuntime::sleep(Duration::from_millis(10)).await;
    }
    panic!("{} or {} is still in use", port.url(), data_dir.display());
}

/// Starts a member that serves clients on this URL.
pub(crate) async fn start_at(data_dir: &Path, client_url: &str) -> Node<TokioRuntime> {
    let config = Config {
        listen_client_urls: vec![client_url.to_owned()],
        listen_peer_urls: vec!["http://127.0.0.1:0".to_owned()],
        ..Config::default()
    };
    start_with(data_dir, config).await.unwrap()
}

pub(crate) async fn start_with(
    data_dir: &Path,
    config: Config,
) -> Result<Node<TokioRuntime>, StartError> {
    let environment = Environment {
        network: Arc::new(TcpNetwork),
        disk: Arc::new(DirectoryDisk::open(&data_dir.join("member")).unwrap()),
        observer: Arc::new(NoObserver),
    };
    detcd_embed::start(config, environment).await
}

/// Runs detcdctl against an endpoint and passes its output to `say`.
pub(crate) async fn ctl(
    endpoint: &str,
    line: &[&str],
    say: &mut impl FnMut(&[u8]),
) -> Result<(), Failure> {
    let arguments = ["--endpoints", endpoint].into_iter().chain(line.iter().copied());
    command::run(&Cli::from_arguments(arguments.map(str::to_owned))?, say).await
}

/// Runs detcdctl against an endpoint and returns its output.
pub(crate) async fn output(endpoint: &str, line: &[&str]) -> Result<String, Failure> {
    let mut printed = Vec::new();
    ctl(endpoint, line, &mut |text: &[u8]| printed.extend_from_slice(text)).await?;
    Ok(String::from_utf8(printed).unwrap())
}
