//! Looks up the initial cluster in DNS SRV records.

use std::sync::Arc;
use std::time::Duration;

use detcd_node::config::Config;
use detcd_node::runtime::Disk;
use detcd_node::runtime::tokio::TokioRuntime;
use detcd_node::wal;
use tokio::time::timeout;

/// The timeout for the DNS lookup when a member restarts with existing data.
const RESTART_LIMIT: Duration = Duration::from_secs(2);

/// `--discovery-srv` and `--discovery-srv-name`.
#[derive(Debug, Clone)]
pub(crate) struct Srv {
    pub(crate) domain: String,
    pub(crate) service_name: String,
}

impl Srv {
    /// Sets `config.initial_cluster` from DNS. If the member already has data, a failed lookup is only a warning. Such
    /// a member needs the initial cluster only if its first start was interrupted.
    pub(crate) async fn discover(
        &self,
        config: &mut Config,
        disk: &Arc<dyn Disk>,
    ) -> Result<(), String> {
        let identity = wal::Log::<TokioRuntime>::identify(disk.clone()).await;
        if identity.map_err(|error| error.to_string())?.is_none() {
            return self.look_up(config).await;
        }
        match timeout(RESTART_LIMIT, self.look_up(config)).await {
            Ok(Ok(())) => {}
            Ok(Err(problem)) => tracing::warn!("{problem}"),
            Err(_) => tracing::warn!("--discovery-srv: the DNS does not answer"),
        }
        Ok(())
    }

    async fn look_up(&self, config: &mut Config) -> Result<(), String> {
        let Config { name, initial_cluster, initial_advertise_peer_urls: urls, .. } = config;
        let found = detcd_srv::initial_cluster(&self.domain, &self.service_name, name, urls).await;
        *initial_cluster = found.map_err(|problem| format!("--discovery-srv: {problem}"))?;
        tracing::info!(%initial_cluster, "got bootstrap from DNS for etcd-server");
        // Advertise the URLs exactly as in the SRV records, because peers derive this member's id from them. The flag
        // may have an IP address where the record has a host name.
        let own = format!("{name}=");
        *urls = initial_cluster
            .split(',')
            .filter_map(|pair| pair.strip_prefix(&own))
            .map(str::to_owned)
            .collect();
        Ok(())
    }
}
