//! The settings that a running member can change.

use super::{Config, TlsOptions};

impl TlsOptions {
    /// Each certificate check by flag name, and whether it is enabled.
    fn checks(&self) -> [(&'static str, bool); 4] {
        [
            ("trusted-ca-file", !self.trusted_ca_file.is_empty()),
            ("crl-file", !self.crl_file.is_empty()),
            ("allowed-cn", !self.allowed_cn.is_empty()),
            ("allowed-hostname", !self.allowed_hostname.is_empty()),
        ]
    }
}

impl Config {
    /// Fails if `new` disables a certificate check, so that reloading a half-written configuration file cannot open the
    /// member to everyone.
    pub fn keeps_tls_checks(&self, new: &Self) -> Result<(), Vec<String>> {
        let mut problems = Vec::new();
        for (kind, old, new) in [
            ("clients", &self.client_tls, &new.client_tls),
            ("peers", &self.peer_tls, &new.peer_tls),
        ] {
            if old.client_cert_auth
                && old.trusted_ca_file.is_empty()
                && !new.requires_client_certificate()
            {
                problems.push(format!(
                    "client-cert-auth for {kind} is missing; removing it needs a restart"
                ));
            }
            for ((name, was_on), (_, is_on)) in old.checks().into_iter().zip(new.checks()) {
                if was_on && !is_on {
                    problems
                        .push(format!("{name} for {kind} is missing; removing it needs a restart"));
                }
            }
        }
        if problems.is_empty() { Ok(()) } else { Err(problems) }
    }

    /// Returns a copy of `self` with the reloadable fields taken from `new`.
    #[must_use]
    pub fn reloaded(&self, new: &Self) -> Self {
        Self {
            quota_backend_bytes: new.quota_backend_bytes,
            auto_disarm_no_space: new.auto_disarm_no_space,
            auto_compaction: new.auto_compaction,
            client_limits: new.client_limits.clone(),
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
