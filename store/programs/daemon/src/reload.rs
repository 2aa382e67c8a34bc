//! SIGHUP reloads the settings and reopens the log files. SIGUSR1 switches debug logging on and off.

use std::io;

use detcd_daemon::Member;
use detcd_node::runtime::Runtime as _;
use detcd_node::runtime::tokio::TokioRuntime;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::logging::Log;
use crate::self_signed;
use crate::settings::{self, Invocation, Settings, Task};

pub(crate) struct Reloads {
    hangup: Signal,
    debug: Signal,
    log: Log,
}

impl Reloads {
    /// Installs the handlers, so that SIGHUP and SIGUSR1 no longer terminate the process.
    /// [`Self::serve`] acts on the signals.
    pub(crate) fn listen(log: Log) -> io::Result<Self> {
        Ok(Self {
            hangup: signal(SignalKind::hangup())?,
            debug: signal(SignalKind::user_defined1())?,
            log,
        })
    }

    /// Handles SIGHUP and SIGUSR1 forever. `started` contains the settings with which the member
    /// started.
    pub(crate) async fn serve(&mut self, member: &Member, started: &Settings) -> ! {
        loop {
            tokio::select! {
                biased;
                _ = self.debug.recv() => self.log.toggle_debugging(),
                _ = self.hangup.recv() => {
                    self.log.reopen();
                    if let Err(problems) = self.reload(member, started).await {
                        tracing::error!(?problems, "cannot reload; the previous settings stay in use");
                    }
                }
            }
        }
    }

    async fn reload(&mut self, member: &Member, started: &Settings) -> Result<(), Vec<String>> {
        let invocation = started.invocation();
        let new = TokioRuntime::blocking(move || read(invocation)).await?;
        // This check also rejects an empty or half-written file, which would reset the quota and
        // the TLS settings to their defaults.
        if (&new.config.name, &new.data_dir) != (&started.config.name, &started.data_dir) {
            return Err(vec![
                "the settings describe another member: name or data-dir differs".to_owned(),
            ]);
        }
        // Validate the settings before generating self-signed certificates, so that a rejected reload creates no files.
        member.reloader().check(&new.config).await?;
        let new = TokioRuntime::blocking(move || with_certificates(new)).await?;
        member.reloader().reload(&new.config).await?;
        self.log.set_level(&new.logging);
        for warning in new.warnings.iter().filter(|warning| !started.warnings.contains(warning)) {
            tracing::warn!("{warning}");
        }
        let flags = started.needing_restart(&new);
        if !flags.is_empty() {
            tracing::warn!(?flags, "some changed settings take effect only after a restart");
        }
        tracing::info!("reloaded the settings");
        Ok(())
    }
}

fn read((arguments, variables): Invocation) -> Result<Box<Settings>, Vec<String>> {
    let task = settings::read(arguments, variables);
    let Task::Run(new) = task.map_err(|refusal| refusal.problems)? else {
        unreachable!("the same arguments have started the member");
    };
    Ok(new)
}

fn with_certificates(mut new: Box<Settings>) -> Result<Box<Settings>, Vec<String>> {
    let provided =
        self_signed::provide(&mut new.config, new.data_dir.as_ref(), new.certificate_years);
    provided.map_err(|problem| vec![problem])?;
    Ok(new)
}
