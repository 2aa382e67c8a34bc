//! Changes the settings of a running member.

use std::sync::Arc;

use detcd_config::Config;
use detcd_replica::Replica;
use detcd_runtime::{Disk, Runtime};
use detcd_tls::MemberCredentials;

#[derive(Debug, Clone)]
pub struct Reloader<R: Runtime> {
    pub(crate) replica: Replica<R>,
    pub(crate) credentials: MemberCredentials,
    pub(crate) disk: Arc<dyn Disk>,
}

impl<R: Runtime> Reloader<R> {
    /// Applies the reloadable settings of `new` (see [`Config::reloaded`]). If a value or a TLS file is invalid,
    /// changes nothing and returns one line for each problem.
    pub async fn reload(&self, new: &Config) -> Result<(), Vec<String>> {
        let (config, credentials) = self.prepare(new).await?;
        self.credentials.replace(&credentials);
        self.replica.settings().replace(config);
        Ok(())
    }

    /// Returns the problems that [`Self::reload`] would find, and changes nothing.
    pub async fn check(&self, new: &Config) -> Result<(), Vec<String>> {
        self.prepare(new).await.map(drop)
    }

    async fn prepare(&self, new: &Config) -> Result<(Config, MemberCredentials), Vec<String>> {
        let config = self.replica.config().reloaded(new);
        config.validate()?;
        self.replica.config().keeps_tls_checks(&config)?;
        let credentials = MemberCredentials::load::<R>(&config, &self.disk).await;
        Ok((config, credentials.map_err(|error| vec![error.to_string()])?))
    }
}
