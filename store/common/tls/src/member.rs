//! The certificates for all connections of a member.

use std::sync::Arc;

use detcd_config::Config;
use detcd_runtime::{Disk, Runtime};

use super::{Credentials, FileError};

#[derive(Debug, Clone)]
pub struct MemberCredentials {
    pub peers: Credentials,
    pub clients: Credentials,
}

impl MemberCredentials {
    /// Loads the peer and client certificates. Fails if a required file is missing or invalid.
    pub async fn load<R: Runtime>(
        config: &Config,
        disk: &Arc<dyn Disk>,
    ) -> Result<Self, FileError> {
        let peers = Credentials::new(disk.clone(), config, &config.peer_tls);
        if config.uses_peer_tls() {
            peers.check::<R>().await?;
        }
        let clients = Credentials::new(disk.clone(), config, &config.client_tls);
        if config.serves_clients_over_tls() {
            clients.check::<R>().await?;
        }
        Ok(Self { peers, clients })
    }

    /// Makes all later handshakes use the settings and files of `new`.
    pub fn replace(&self, new: &Self) {
        self.peers.replace(&new.peers);
        self.clients.replace(&new.clients);
    }
}
