//! Checks the settings that could otherwise fail only after a takeover, when etcd can no longer start.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use detcd_node::auth::Tokens;
use detcd_node::config::{Config, Url};
use detcd_node::runtime::tokio::{ReadOnlyDirectory, TcpNetwork, TokioRuntime};
use detcd_node::runtime::{Disk, Network as _, UNIX_PREFIX};
use detcd_node::tls;
use tokio::time::{Instant, sleep};

/// How long a port may stay in use. A stopping etcd releases its database before its peer port.
const PORT_PATIENCE: Duration = Duration::from_secs(5);
const PORT_PAUSE: Duration = Duration::from_millis(50);

/// Checks the certificates and the keys for tokens, and returns warnings. `has_peers` is true only if the cluster has
/// other members.
pub(crate) async fn check_credentials(
    config: &Config,
    has_peers: bool,
) -> Result<Vec<String>, String> {
    Tokens::<TokioRuntime>::new(config).map_err(|error| error.to_string())?;
    let disk: Arc<dyn Disk> = Arc::new(ReadOnlyDirectory::new(".".as_ref()));
    let warnings = tls::rehearse::<TokioRuntime>(config, &disk, has_peers).await;
    warnings.map_err(|error| error.to_string())
}

/// Checks that the member can listen on its URLs. While etcd runs, they are expected to be in use.
pub(crate) async fn check_addresses(config: &Config, etcd_runs: bool) -> Result<(), String> {
    let begin = Instant::now();
    for url in listen_urls(config) {
        let address = Url::parse(url).map_err(|error| error.to_string())?.address();
        while let Err(error) = try_address(&address).await {
            match error.kind() {
                io::ErrorKind::AddrInUse if etcd_runs => break,
                io::ErrorKind::AddrInUse if begin.elapsed() < PORT_PATIENCE => {
                    sleep(PORT_PAUSE).await
                }
                _ => return Err(format!("listening on {url}: {error}")),
            }
        }
    }
    Ok(())
}

pub(crate) fn listen_urls(config: &Config) -> impl Iterator<Item = &String> {
    [
        &config.listen_peer_urls,
        &config.listen_client_urls,
        &config.listen_client_http_urls,
        &config.listen_metrics_urls,
    ]
    .into_iter()
    .flatten()
}

async fn try_address(address: &str) -> io::Result<()> {
    // Listening on a Unix socket would replace its file.
    let Some(path) = address.strip_prefix(UNIX_PREFIX) else {
        return TcpNetwork.listen(address).await.map(drop);
    };
    let folder = Path::new(path).parent().filter(|folder| !folder.as_os_str().is_empty());
    folder.map_or(Ok(()), |folder| folder.metadata().map(drop))
}
