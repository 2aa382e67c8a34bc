//! `detcd-faults` tests programs in any language against a real cluster with faults.
//!
//! The package `client-faults` has the checks and the faults of calls. This package adds the cluster, its faults, and the
//! user's command. `docs/test/faults.md` is the guide.

/// Like `println`, but a closed pipe causes no panic.
macro_rules! say {
    ($($format:tt)*) => {{
        use std::io::Write as _;
        _ = writeln!(std::io::stdout(), $($format)*);
    }};
}

mod cli;
mod cluster;
mod control;
mod kubernetes;
mod program;
mod run;
mod script;
mod serve;
mod stand_in;
mod testbed;

use std::collections::BTreeMap;
use std::error::Error;
use std::process::ExitCode;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use clap::Parser;
use detcd_node::runtime::tokio::raise_descriptor_limit;
use detcd_node::stop::Stop;
use reports::Verdict;
use tokio::signal::unix::{SignalKind, signal};

use self::cli::Cli;

type Result<T = (), E = Box<dyn Error + Send + Sync>> = std::result::Result<T, E>;
type Variables = BTreeMap<&'static str, String>;

/// The checks see all connections as one client, because a client of etcd connects to several members.
const PROGRAM: usize = 0;
const POLL: Duration = Duration::from_millis(25);
const INVALID_INPUT: u8 = 4;

/// An error in the arguments or the script.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
struct Invalid(String);

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => {
            _ = error.print();
            return if error.use_stderr() { INVALID_INPUT.into() } else { ExitCode::SUCCESS };
        }
    };
    ExitCode::from(execute(cli).await.map_or_else(
        |error| {
            eprintln!("detcd-faults: {error}");
            if error.is::<Invalid>() { INVALID_INPUT } else { Verdict::HarnessError.exit_code() }
        },
        Verdict::exit_code,
    ))
}

async fn execute(cli: Cli) -> Result<Verdict> {
    raise_descriptor_limit();
    let interrupt = Stop::default();
    for kind in
        [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()]
    {
        let (mut signal, interrupt) = (signal(kind)?, interrupt.clone());
        tokio::spawn(async move { signal.recv().await.map(|()| interrupt.stop()) });
    }
    match cli {
        Cli::Run(options) => run::run(*options, interrupt).await,
        Cli::Serve(options) => serve::serve(options, interrupt).await,
        Cli::Etcd(options) => stand_in::stand_in(options, interrupt).await.map(|()| Verdict::Pass),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
