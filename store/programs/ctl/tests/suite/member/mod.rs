//! Runs a member inside the test process, and runs detcdctl commands against it.

mod port;

use std::path::Path;
use std::sync::Arc;

use detcd_ctl::cli::Cli;
use detcd_ctl::command;
use detcd_ctl::failure::Failure;
use detcd_embed::Member;
use detcd_node::config::Config;
use detcd_node::node::StartError;
use detcd_node::runtime::tokio::DirectoryDisk;

pub(crate) use self::port::Port;

/// Starts a member on a free port.
pub(crate) async fn start(data_dir: &Path) -> Member {
    start_with(data_dir, detcd_embed::on_free_ports()).await.unwrap()
}

pub(crate) async fn start_with(data_dir: &Path, config: Config) -> Result<Member, StartError> {
    let disk = DirectoryDisk::open(&data_dir.join("member")).unwrap();
    detcd_embed::start_on(config, Arc::new(disk)).await
}

/// Runs detcdctl against an endpoint and passes its output to `say`. It is not generic, so the commands are compiled
/// once.
pub(crate) async fn ctl(
    endpoint: &str,
    line: &[&str],
    mut say: &mut (dyn FnMut(&[u8]) + Send),
) -> Result<(), Failure> {
    let arguments = ["--endpoints", endpoint].into_iter().chain(line.iter().copied());
    command::run(&Cli::from_arguments(arguments.map(str::to_owned))?, &mut say).await
}

/// Runs detcdctl against an endpoint and returns its output.
pub(crate) async fn output(endpoint: &str, line: &[&str]) -> Result<String, Failure> {
    let mut printed = Vec::new();
    ctl(endpoint, line, &mut |text: &[u8]| printed.extend_from_slice(text)).await?;
    Ok(String::from_utf8(printed).unwrap())
}
