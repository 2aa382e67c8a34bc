//! `detcd takeover live` replaces a running etcd member, and then runs as that member.

mod checks;
mod client;
mod etcd;
mod process;

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use detcd_ctl::cli::Global;
use detcd_node::config::{Config, Url};
use detcd_node::runtime::tokio::TokioRuntime;
use detcd_node::runtime::{Disk, UNIX_PREFIX};
use detcd_node::state::LoadedIndex;
use detcd_node::takeover::live::{self, MoveError};

use self::etcd::RunningEtcd;
use self::process::Process;
use crate::client_gate::ClientGate;
use crate::data_dir::DataDir;
use crate::settings::Invocation;
use crate::takeover::enter_process;
use crate::{complain, preflight};

#[derive(Debug)]
pub(crate) struct Move {
    /// The arguments and variables of etcd, which configure the member.
    pub(crate) invocation: Invocation,
    process: Process,
    credentials: Global,
    /// While this is false, any staged files belong to an earlier attempt, which may have killed etcd.
    is_copying: AtomicBool,
}

impl Move {
    /// Changes to etcd's working directory.
    pub(crate) fn of_process(pid: &str) -> Result<Self, Vec<String>> {
        let credentials = client::credentials().map_err(|problem| vec![problem])?;
        let invocation = enter_process(pid)?;
        let process =
            Process::open(pid).map_err(|error| vec![format!("process {pid}: {error}")])?;
        Ok(Self { invocation, process, credentials, is_copying: false.into() })
    }

    /// Checks what must hold before this process creates any file.
    pub(crate) fn check(&self, place: &DataDir) -> Result<(), String> {
        checks::check_process(self.process.id(), place)
    }

    /// Keeps etcd's ports. A restarted etcd must not get them, and a gRPC client that finds a port closed waits a second.
    async fn kill_etcd(&self, config: &Config, gate: &ClientGate) -> Result<(), String> {
        let mut listeners = self.process.listeners().unwrap_or_default();
        tracing::info!("killing etcd");
        self.process.kill().await?;
        tracing::info!("etcd has ended");
        if listeners.is_empty() {
            let addresses = preflight::listen_urls(config)
                .filter_map(|url| Some(Url::parse(url).ok()?.address()));
            // The member's start reports an address that cannot be bound.
            listeners.extend(
                addresses.filter(|it| !it.starts_with(UNIX_PREFIX)).flat_map(TcpListener::bind),
            );
        }
        gate.inherit(listeners);
        Ok(())
    }

    /// Returns when etcd has ended and its files are converted. Only an undisturbed switch leaves an index.
    pub(crate) async fn run(
        &self,
        (place, disk): (&DataDir, &Arc<dyn Disk>),
        config: &Config,
        gate: &ClientGate,
    ) -> Result<Option<LoadedIndex>, String> {
        let mut interruption = Interruption { moving: self, disk, is_over: false };
        let staging = async {
            let etcd =
                RunningEtcd::new(self, place, config, gate).await.map_err(MoveError::Etcd)?;
            let (folders, ttl_min) = (place.etcd_folders(), config.lease_ttl_min());
            let index = live::stage::<TokioRuntime>(disk.clone(), folders, ttl_min, &etcd).await?;
            // `etcd` holds the lock on etcd's database, until its files are out of reach.
            place.prepare(disk, config).await.map_err(MoveError::Etcd)?;
            Ok(index)
        };
        let index = match staging.await {
            Ok(index) => Some(index),
            Err(error @ MoveError::LeftBehind) => {
                say(&format!("{error}; killing etcd, and converting its files"));
                self.kill_etcd(config, gate).await?;
                None
            }
            Err(error) if self.process.was_killed() => {
                say(&format!("{error}; trying again with etcd's files"));
                None
            }
            Err(error) => {
                say(&error.to_string());
                return Err("the live takeover has failed".to_owned());
            }
        };
        if index.is_none() {
            place.prepare(disk, config).await?;
        }
        interruption.is_over = true;
        Ok(index)
    }
}

/// Cleans up and advises the operator after an error or a signal.
struct Interruption<'a> {
    moving: &'a Move,
    disk: &'a Arc<dyn Disk>,
    is_over: bool,
}

impl Drop for Interruption<'_> {
    fn drop(&mut self) {
        if self.is_over {
            return;
        }
        // After the kill, another thread may be activating the files.
        if self.moving.process.was_killed() {
            return say("etcd was killed. To go on, start detcd here with etcd's flags");
        }
        if self.moving.is_copying.load(Ordering::SeqCst)
            && let Err(error) = live::discard(&**self.disk)
        {
            say(&format!("cannot remove the files *.taken-over: {error}"));
        }
        say(match self.moving.process.is_running() {
            true => {
                "etcd keeps running, and its data is unchanged. To go on, run this command again"
            }
            false => "etcd's data is unchanged. To go on, start etcd, and run this command again",
        });
    }
}

pub(crate) fn announce_success() {
    say("this process is now the member. Make its service start detcd instead of etcd");
}

/// Writes to stderr, because the log follows etcd's flags and may be hidden from the operator.
fn say(text: &str) {
    complain(&[text.to_owned()]);
}
