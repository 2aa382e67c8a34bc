//! Runs `detcd backup` instead of a member.

use std::ffi::c_int;
use std::process::ExitCode;

use detcd_backup::Command;

use crate::complain;
use crate::signals::{self, EndSignal};

/// Runs `detcd backup` and returns its exit code. Returns `None` if the first argument is not `backup`.
pub(crate) fn run() -> Option<ExitCode> {
    let mut arguments = std::env::args_os().skip(1);
    arguments.next().filter(|first| first == "backup")?;
    let command = Command::read(arguments.collect()).unwrap_or_else(|usage| usage.exit());
    Some(match until_signal(&command) {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(signal)) => signals::end_by(signal),
        Err(problem) => {
            complain(&[problem]);
            ExitCode::FAILURE
        }
    })
}

/// A signal cancels the command, which then removes its temporary files.
fn until_signal(command: &Command) -> Result<Option<c_int>, String> {
    let mut signal =
        EndSignal::listen().map_err(|error| format!("cannot handle signals: {error}"))?;
    let runtime = tokio::runtime::Runtime::new().map_err(|error| error.to_string())?;
    let ended = runtime.block_on(async {
        tokio::select! {
            biased;
            done = detcd_backup::run(command) => done.map(|()| None),
            signal = signal.received() => Ok(Some(signal)),
        }
    });
    // Do not wait for blocking threads: one may still be verifying a large file.
    runtime.shutdown_background();
    ended
}
