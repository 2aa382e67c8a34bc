//! The current settings of a member, which a reload replaces.

use std::sync::{Arc, PoisonError, RwLock};

use detcd_config::Config;
use detcd_runtime::Runtime;
use tokio::sync::Notify;

use super::Replica;

pub(super) struct Settings {
    current: RwLock<Arc<Config>>,
    replaced: Notify,
}

impl Settings {
    pub(super) fn new(config: Config) -> Self {
        Self { current: RwLock::new(Arc::new(config)), replaced: Notify::new() }
    }
}

impl<R: Runtime> Replica<R> {
    pub fn config(&self) -> Arc<Config> {
        self.inner.settings.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn set_config(&self, config: Config) {
        let settings = &self.inner.settings;
        *settings.current.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(config);
        settings.replaced.notify_waiters();
    }

    pub async fn wait_for_config(&self, is_wanted: impl Fn(&Config) -> bool) {
        loop {
            // Subscribe before checking, so that a reload in between is not missed.
            let replaced = self.inner.settings.replaced.notified();
            if is_wanted(&self.config()) {
                return;
            }
            replaced.await;
        }
    }
}
