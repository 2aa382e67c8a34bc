//! Runs the program of a recipe against a real cluster.

use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{Parser, Subcommand};
use detcd_recipes::Channel;
use detcd_recipes::programs::{LockKind, Program};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

/// Runs a recipe against a cluster of detcd or etcd, until Ctrl-C.
#[derive(Parser)]
struct Arguments {
    /// Members of the cluster, separated by commas
    #[arg(long, global = true, value_delimiter = ',', default_value = "127.0.0.1:2379")]
    endpoints: Vec<String>,
    /// Seconds that a lock or a registration outlives a crashed process
    #[arg(long, global = true, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    ttl: u32,
    #[command(subcommand)]
    recipe: Recipe,
}

#[derive(Subcommand)]
enum Recipe {
    /// Increments the key NAME.count under a lock that serves waiters in order
    OrderedLock { name: String, owner: String },
    /// Increments the key NAME.count under a lock for which waiters compete
    ExclusiveLock { name: String, owner: String },
    /// Waits as a standby, and increments the key NAME.count while it leads
    Elect { name: String, value: String },
    /// Prints each leader of an election
    Observe { name: String },
    /// Keeps an address of a service registered
    Register { service: String, address: String },
    /// Prints the addresses of a service whenever they change
    Discover { service: String },
    /// Changes settings of a configuration atomically, and exits
    Publish {
        name: String,
        #[arg(required = true, value_name = "SETTING=VALUE", value_parser = setting)]
        settings: Vec<(String, String)>,
    },
    /// Prints each version of a configuration
    Subscribe { name: String },
}

fn setting(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("write SETTING=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    tracing_subscriber::fmt().with_writer(io::stderr).with_ansi(false).with_target(false).init();
    if let Err(error) = run_until_stopped(Arguments::parse()).await {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run_until_stopped(arguments: Arguments) -> Result<(), Box<dyn Error>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let output_closed = Arc::new(Notify::new());
    let close = Arc::clone(&output_closed);
    let ttl = Duration::from_secs(arguments.ttl.into());
    let program = Program {
        client: Channel::tcp(&arguments.endpoints)?.client(),
        ttl,
        report: Box::new(move |event| {
            writeln!(io::stdout(), "{event}").unwrap_or_else(|_| close.notify_one());
        }),
    };
    let mut stopped = async || {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    };
    let if_stopped = match arguments.recipe {
        Recipe::Publish { .. } => Err("stopped before the cluster confirmed the change".into()),
        _ => Ok(()),
    };
    let result = tokio::select! {
        result = run(program, arguments.recipe) => result.map_err(Into::into),
        () = stopped() => if_stopped,
        () = output_closed.notified() => Ok(()),
    };
    tokio::select! {
        _ = timeout(ttl, leases_are_revoked()) => {}
        () = stopped() => {}
    }
    result
}

/// Waits until all background tasks have ended. Dropped locks and registrations revoke their leases in such tasks.
async fn leases_are_revoked() {
    while Handle::current().metrics().num_alive_tasks() > 0 {
        sleep(Duration::from_millis(10)).await;
    }
}

async fn run(program: Program, recipe: Recipe) -> detcd_recipes::Result<()> {
    use LockKind::{Exclusive, Ordered};
    match recipe {
        Recipe::OrderedLock { name, owner } => program.lock(Ordered, &name, &owner).await,
        Recipe::ExclusiveLock { name, owner } => program.lock(Exclusive, &name, &owner).await,
        Recipe::Elect { name, value } => program.elect(&name, &value).await,
        Recipe::Observe { name } => program.observe(&name).await,
        Recipe::Register { service, address } => program.register(&service, &address).await,
        Recipe::Discover { service } => program.discover(&service).await,
        Recipe::Publish { name, settings } => {
            program.publish(&name, &settings.into_iter().collect()).await
        }
        Recipe::Subscribe { name } => program.subscribe(&name).await,
    }
}
