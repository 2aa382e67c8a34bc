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
    Some(match signals::with_runtime(|signal| until_signal(&command, signal)) {
        Ok(None) => ExitCode::SUCCESS,
        Ok(Some(signal)) => signals::end_by(signal),
        Err(problem) => {
            complain(&[problem]);
            ExitCode::FAILURE
        }
    })
}

/// A signal cancels the command, which then removes its temporary files.
async fn until_signal(command: &Command, mut signal: EndSignal) -> Result<Option<c_int>, String> {
    tokio::select! {
        biased;
        done = detcd_backup::run(command) => done.map(|()| None),
        signal = signal.received() => Ok(Some(signal)),
    }
}
