#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the daemon uses real files, sockets and clocks"
)]
//! The daemon, which runs one member as a process.

mod audit;
mod backup;
mod client_gate;
mod data_dir;
mod guard;
mod live;
mod log_file;
mod log_format;
mod log_rotation;
mod logging;
mod no_fsync;
mod preflight;
mod profiles;
mod proxy;
mod reload;
mod restart;
mod self_signed;
mod settings;
mod signals;
mod srv;
mod startup;
mod systemd;
mod takeover;
mod traces;

use std::ffi::c_int;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use detcd_daemon as daemon;
use detcd_node::node::{Ending, Environment};
use detcd_node::observer::{NoObserver, Observer};
use detcd_node::runtime::Disk;
use detcd_node::runtime::tokio::{TcpNetwork, TokioRuntime, raise_descriptor_limit};
use detcd_node::version;

use self::audit::AuditLog;
use self::client_gate::ClientGate;
use self::data_dir::DataDir;
use self::guard::{Guard, GuardedDisk};
use self::logging::Log;
use self::no_fsync::Unsynced;
use self::reload::Reloads;
use self::restart::restart;
use self::settings::{Refusal, Settings, Task};
use self::signals::{EndSignal, STOP_LIMIT};

/// Uses mimalloc, because after a large read glibc's allocator keeps most of the freed memory
/// instead of returning it to the operating system.
#[global_allocator]
static ALLOCATOR: detcd_allocator::MiMalloc = detcd_allocator::MiMalloc;

type Running = (daemon::Member, Guard);

/// How long a failed or interrupted member waits for its audit log. It is short, because the disk may be broken.
const ABORT_LIMIT: Duration = Duration::from_secs(1);

/// Why the process ends without an error.
enum Reason {
    Signal(c_int),
    Removed,
    /// A new process replaces the damaged data.
    Repair,
}

fn main() -> ExitCode {
    restart::fit_allocator();
    version::set_commit(detcd_version::COMMIT);
    if let Some(code) = proxy::run().or_else(backup::run).or_else(takeover::run) {
        return code;
    }
    let settings = match settings::read(std::env::args_os(), std::env::vars_os()) {
        Ok(Task::Run(settings)) => settings,
        Ok(Task::Help(text)) => {
            print(&text);
            return ExitCode::SUCCESS;
        }
        Ok(Task::Version) => {
            print_version();
            return ExitCode::SUCCESS;
        }
        Err(Refusal { problems, exit_code }) => {
            complain(&problems);
            return ExitCode::from(exit_code);
        }
    };
    run_member(*settings)
}

fn run_member(settings: Settings) -> ExitCode {
    let Ok(log) = settings.logging.start().map_err(|problem| complain(&[problem])) else {
        return ExitCode::FAILURE;
    };
    for warning in &settings.warnings {
        tracing::warn!("{warning}");
    }
    raise_descriptor_limit();
    // Disable transparent huge pages to save memory: a huge page stays resident while any part of it is in use. A
    // failure here is harmless.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    let invocation = settings.invocation();
    match signals::with_runtime(|signal| run(settings, log, signal)) {
        Ok(Reason::Signal(signal)) => signals::end_by(signal),
        Ok(Reason::Removed) => ExitCode::SUCCESS,
        Ok(Reason::Repair) => {
            let error = restart(invocation);
            tracing::error!(target: log_format::FATAL, "cannot restart: {error}; start the member again");
            ExitCode::FAILURE
        }
        Err(problem) => {
            for line in problem.lines() {
                tracing::error!(target: log_format::FATAL, "{line}");
            }
            ExitCode::FAILURE
        }
    }
}

fn print_version() {
    let (os, architecture) = (std::env::consts::OS, std::env::consts::ARCH);
    // Scripts search the output for "etcd Version", so the last line must not say "detcd Version".
    print(&format!(
        "etcd Version: {}\nGit SHA: {}\nRust Version: {}\nOS/Arch: {os}/{architecture}\ndetcd {}\n",
        version::SERVER,
        version::commit(),
        version::RUST,
        detcd_version::DESCRIPTION,
    ));
}

fn print(text: &str) {
    // Ignore write errors, because stdout may be a closed pipe.
    let _ = io::stdout().write_all(text.as_bytes());
}

/// Prints errors to stderr, for use before logging is set up.
fn complain(problems: &[String]) {
    for problem in problems {
        let _ = writeln!(io::stderr(), "detcd: {problem}");
    }
}

async fn run(settings: Settings, log: Log, signal: EndSignal) -> Result<Reason, String> {
    let mut audit = None;
    let reason = serve(settings, log, signal, &mut audit).await;
    // The member has failed, or has not finished its start. It may have applied entries even so.
    if let Some(audit) = audit {
        audit.close_within(ABORT_LIMIT).await;
    }
    reason
}

async fn serve(
    settings: Settings,
    log: Log,
    mut signal: EndSignal,
    audit: &mut Option<AuditLog>,
) -> Result<Reason, String> {
    let mut reloads =
        Reloads::listen(log).map_err(|error| format!("cannot handle signals: {error}"))?;
    let gate = ClientGate::closed(&settings.config, settings.shares_ports);
    let node = tokio::select! {
        biased;
        signal = signal.received() => return Ok(Reason::Signal(signal)),
        started = start(settings.clone(), gate.clone(), audit) => started?,
    };
    let Some((node, mut guard)) = node else { return Ok(Reason::Removed) };
    if settings.serves_profiles {
        node.answers().add_pages(profiles::pages());
        tracing::info!(path = "/debug/pprof", "pprof is enabled");
    }
    startup::announce_readiness(&node, gate);
    if settings.moving.is_some() {
        live::announce_success();
    }
    let reason = tokio::select! {
        biased;
        signal = signal.received() => {
            tracing::info!(signal = signals::name(signal), "received signal; shutting down");
            systemd::notify(systemd::STOPPING);
            Ok(Reason::Signal(signal))
        }
        never = reloads.serve(&node, &settings) => never,
        loss = guard.until_loss() => Err(loss.to_string()),
        ending = node.ended() => match ending {
            Ending::Failed(reason) if node.wants_repair().await => {
                tracing::error!(reason, "restarting to repair the member");
                Ok(Reason::Repair)
            }
            Ending::Failed(reason) => Err(reason),
            Ending::Removed => {
                tracing::warn!(
                    "the member has been permanently removed from the cluster; its data directory \
                     must be removed"
                );
                Ok(Reason::Removed)
            }
        },
    };
    let stopped = stop((node, guard), audit, reason).await;
    stopped.map_err(|problem| format!("the member cannot go on: {problem}"))
}

async fn stop(
    (node, mut guard): Running,
    audit: &mut Option<AuditLog>,
    reason: Result<Reason, String>,
) -> Result<Reason, String> {
    let loss = guard.last_look(STOP_LIMIT).await;
    if reason.is_err() && loss.is_none() {
        return reason;
    }
    let has_stopped = tokio::time::timeout(STOP_LIMIT, daemon::stop(node)).await.is_ok();
    if !has_stopped {
        tracing::warn!("stopping took too long; the next start replays the log");
    }
    if let Some(audit) = audit.take() {
        audit.close().await;
    }
    match loss {
        None => reason,
        Some(loss) if !has_stopped => Err(loss.to_string()),
        Some(loss) => guard.recover(&loss).await.map(|()| reason.unwrap_or(Reason::Repair)),
    }
}

/// Starts the member; `None` if the cluster has removed it.
async fn start(
    settings: Settings,
    gate: ClientGate,
    audit_log: &mut Option<AuditLog>,
) -> Result<Option<Running>, String> {
    let place = DataDir::of(&settings);
    let Settings {
        mut config, data_dir, certificate_years, tracing, skips_fsync, srv, audit, ..
    } = settings;
    let has_data = place.member().exists();
    if !has_data {
        // Check the flags before the directory is created, so that wrong flags leave no directory behind.
        config.check_advertised_peer_urls::<TokioRuntime>(&TcpNetwork).await?;
    }
    // Everything that can fail comes before `prepare`, which may convert etcd's data directory.
    let has_peers = !has_data && config.cluster()?.members.len() > 1;
    for warning in preflight::check_credentials(&config, has_peers).await? {
        tracing::warn!("{warning}");
    }
    let folders = place.lock().await?;
    let disk = folders.disk();
    self_signed::provide(&mut config, data_dir.as_ref(), certificate_years)?;
    if let Some(audit) = &audit {
        audit.check_file()?;
    }
    let index = match &settings.moving {
        Some(moving) => moving.run((&place, &disk), &config, &gate).await?,
        None => None,
    };
    place.prepare(&disk, &config).await?;
    if let Some(srv) = srv {
        srv.discover(&mut config, &disk).await?;
    }
    place.mark(&folders).await;
    let guarded = GuardedDisk::new(folders.clone(), place.path.clone());
    let disk: Arc<dyn Disk> = Arc::new(guarded.clone());
    let disk: Arc<dyn Disk> = if skips_fsync { Arc::new(Unsynced(disk)) } else { disk };
    let observer: Arc<dyn Observer> = match tracing {
        Some(tracing) => Arc::new(tracing.start()),
        None => Arc::new(NoObserver),
    };
    let observer = match audit {
        Some(audit) => audit_log.insert(audit.start(disk.clone()).await?).observer(observer),
        None => observer,
    };
    let environment = Environment { network: Arc::new(gate), disk, observer };
    startup::log_settings(&config, &data_dir, has_data);
    match daemon::start_with_index(config, environment, index).await {
        Ok(node) => {
            let guard = Guard::new(guarded, &node);
            place.mark(&folders).await;
            Ok(Some((node, guard)))
        }
        Err(error) if error.is_removal() => {
            tracing::warn!("{error}; its data directory must be removed");
            Ok(None)
        }
        Err(error) => Err(error.to_string()),
    }
}
