//! The current settings of a member, which a reload replaces.

use std::sync::{Arc, PoisonError, RwLock};

use detcd_config::Config;
use tokio::sync::Notify;

pub struct Settings {
    current: RwLock<Arc<Config>>,
    replaced: Notify,
}

impl Settings {
    pub(crate) fn new(config: Config) -> Self {
        Self { current: RwLock::new(Arc::new(config)), replaced: Notify::new() }
    }

    pub fn current(&self) -> Arc<Config> {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn replace(&self, config: Config) {
        let fixed =
            |it: &Config| (it.name.clone(), it.heartbeat_interval_ms, it.election_timeout());
        assert_eq!(
            fixed(&config),
            fixed(&self.current()),
            "a reload keeps the name and the timers"
        );
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(config);
        self.replaced.notify_waiters();
    }

    pub async fn wait_for(&self, is_wanted: impl Fn(&Config) -> bool) {
        loop {
            // Subscribe before checking, so that a reload in between is not missed.
            let replaced = self.replaced.notified();
            if is_wanted(&self.current()) {
                return;
            }
            replaced.await;
        }
    }
}
