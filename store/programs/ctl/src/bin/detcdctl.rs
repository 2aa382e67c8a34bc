//! The command line client.

use std::ffi::OsStr;
use std::path::Path;
use std::process::ExitCode;

use detcd_ctl::cli::{Cli, Command};
use detcd_ctl::environment::{self, variables};
use detcd_ctl::failure::Failure;
use detcd_ctl::{command, output, progress};

fn main() -> ExitCode {
    let mut given = std::env::args_os();
    // Use the name in `argv[0]`, because the tool may be called through a link named `etcdctl`.
    let program = given.next().unwrap_or_default();
    let program = Path::new(&program).file_name().unwrap_or(OsStr::new("detcdctl"));
    let program = program.to_string_lossy();
    let arguments = environment::merged(given.collect(), variables());
    let code = match arguments.and_then(|arguments| Cli::of_program(&program, arguments)) {
        Ok(cli) => {
            if !matches!(cli.command, Command::Version | Command::Options | Command::Completion(_))
            {
                environment::warn_of_unknown(variables().map(|(name, _)| name));
            }
            in_tokio(&cli)
        }
        Err(failure) => failure.tell(),
    };
    ExitCode::from(code)
}

fn in_tokio(cli: &Cli) -> u8 {
    progress::hide_for(&cli.global.write_out);
    // Only the `check` benchmarks need more than one thread.
    let mut builder = match cli.command {
        Command::Check(_) => tokio::runtime::Builder::new_multi_thread(),
        _ => tokio::runtime::Builder::new_current_thread(),
    };
    let runtime = match builder.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return Failure::error(error.to_string()).tell(),
    };
    let mut say = |text: &[u8]| {
        // Exit if stdout fails. Otherwise, `watch` would keep running after a broken pipe or with a
        // full disk.
        if let Err(failure) = output::write(&mut std::io::stdout().lock(), text)
            && !(failure == Failure::said() && outlives_reader(&cli.command))
        {
            std::process::exit(failure.tell().into());
        }
    };
    let done = runtime.block_on(command::run(cli, &mut say));
    // Do not wait for blocking threads, because one may still be reading stdin.
    runtime.shutdown_background();
    match done {
        Ok(()) => 0,
        Err(failure) => failure.tell(),
    }
}

/// Whether the command continues after a broken pipe, because its writes or its exit code still matter.
fn outlives_reader(command: &Command) -> bool {
    match command {
        Command::Import(_) | Command::Doctor(_) => true,
        Command::Diff(diff) => diff.exit_code,
        _ => false,
    }
}
