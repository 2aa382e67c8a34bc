//! The settings that a running member can change.

use super::Config;

impl Config {
    /// Returns these settings with the reloadable values of `new`.
    #[must_use]
    pub fn reloaded(&self, new: &Self) -> Self {
        Self {
            quota_backend_bytes: new.quota_backend_bytes,
            auto_disarm_no_space: new.auto_disarm_no_space,
            auto_compaction: new.auto_compaction,
            max_txn_ops: new.max_txn_ops,
            max_request_bytes: new.max_request_bytes,
            client_tls: new.client_tls.clone(),
            peer_tls: new.peer_tls.clone(),
            tls_min_version: new.tls_min_version,
            tls_max_version: new.tls_max_version,
            cipher_suites: new.cipher_suites.clone(),
            ..self.clone()
        }
    }
}
