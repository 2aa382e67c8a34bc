//! Runs the gateway or the gRPC proxy instead of a member.

use std::ffi::c_int;
use std::path::Path;
use std::process::ExitCode;

use detcd_node::config::TlsOptions;
use detcd_node::runtime::tokio::raise_descriptor_limit;
use detcd_proxy::Proxy;
use detcd_proxy::flags::{Command, Exit, GrpcProxy};

use crate::logging::Logging;
use crate::signals::{self, EndSignal};
use crate::{complain, print, self_signed, systemd};

/// Runs the proxy that the command line selects; `None` if it selects no proxy.
pub(crate) fn run() -> Option<ExitCode> {
    let command = Command::parse(std::env::args_os().skip(1))?;
    match command.and_then(|command| live(command).map_err(Exit::Problem)) {
        Ok(signal) => signals::end_by(signal),
        Err(Exit::Help(text)) => {
            print(&text);
            Some(ExitCode::SUCCESS)
        }
        Err(Exit::Problem(problem)) => {
            complain(&[problem]);
            Some(ExitCode::FAILURE)
        }
    }
}

/// Runs the proxy until a signal stops it, and returns that signal.
fn live(mut command: Command) -> Result<c_int, String> {
    let is_debug = matches!(&command, Command::GrpcProxy(flags) if flags.debug);
    Logging::parse(if is_debug { "debug" } else { "info" }, "json", "stderr")?.start()?;
    raise_descriptor_limit();
    if let Command::GrpcProxy(flags) = &mut command
        && flags.auto_tls
        && flags.cert_file.is_empty()
    {
        provide_certificate(flags)?;
    }
    signals::with_runtime(|signal| serve(command, signal))
}

async fn serve(command: Command, mut signal: EndSignal) -> Result<c_int, String> {
    let proxy = tokio::select! {
        biased;
        signal = signal.received() => return Ok(signal),
        started = Proxy::start(command) => started?,
    };
    systemd::notify(systemd::READY);
    let signal = signal.received().await;
    systemd::notify(systemd::STOPPING);
    proxy.stop().await;
    Ok(signal)
}

fn provide_certificate(flags: &mut GrpcProxy) -> Result<(), String> {
    let directory = Path::new(&flags.data_dir).join("fixtures/proxy");
    let (mut tls, urls) =
        (TlsOptions::default(), [format!("https://{}", flags.addresses.listen_addr)]);
    self_signed::provide_in(&directory, &mut tls, &urls, flags.self_signed_cert_validity)
        .map_err(|problem| format!("--auto-tls: {}: {problem}", directory.display()))?;
    (flags.cert_file, flags.key_file) = (tls.cert_file, tls.key_file);
    Ok(())
}
