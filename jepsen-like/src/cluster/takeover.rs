//! The process of `detcd takeover live`, while it runs beside a member's etcd.

use std::io;
use std::path::Path;

use launcher::Process;

use super::spawn;
use super::wall_clock::{self, WallClock};

#[derive(Debug)]
pub(super) struct Takeover {
    pub(super) process: Process,
    pub(super) program: String,
    has_clock: bool,
}

impl Takeover {
    pub(super) fn start(
        program: &Path,
        etcd: u32,
        clock: Option<&WallClock>,
        log: &Path,
    ) -> io::Result<Self> {
        let program = program.display().to_string();
        let words =
            [program.as_str(), "takeover", "live", "--pid", &etcd.to_string()].map(str::to_owned);
        let process = spawn(clock.into_iter().flat_map(WallClock::prefix).chain(words), log)?;
        Ok(Self { process, program, has_clock: clock.is_some() })
    }

    pub(super) fn kill(self) {
        let id = self.process.id();
        drop(self.process);
        if self.has_clock {
            wall_clock::clean_up_after(id);
        }
    }
}
