//! Configurable faults of a disk.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::disk::call::Call;
use crate::disk::fault_sites::files_like;

/// How often a fault happens.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Times {
    #[default]
    Never,
    /// The fault happens in the next N matching calls.
    Next(u32),
    Always,
}

impl Times {
    /// Returns whether the fault happens now. If so, decrements the remaining count.
    pub(super) fn strike(&mut self) -> bool {
        match self {
            Self::Never | Self::Next(0) => false,
            Self::Next(left) => {
                *left -= 1;
                true
            }
            Self::Always => true,
        }
    }
}

/// How often a fault happens, and to which files.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Aim {
    pub times: Times,
    pub files: Files,
}

/// Selects the files that a fault affects, by a prefix of their name pattern (see [`super::files_like`]). An empty
/// prefix selects all files and the directory.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Files(String);

impl Files {
    pub(super) fn contain(&self, kind: &str) -> bool {
        kind.starts_with(&self.0)
    }

    pub(super) fn are_all(&self) -> bool {
        self.0.is_empty()
    }
}

/// Converts a file name prefix. Numbers become wildcards, so `wal-1` means `wal-*`.
impl From<&str> for Files {
    fn from(start: &str) -> Self {
        Self(files_like(start))
    }
}

impl Aim {
    /// The fault happens once, at the next call for files whose name pattern begins with `files`.
    pub fn next(files: &str) -> Self {
        Self { times: Times::Next(1), files: files.into() }
    }

    /// The fault happens at every call for files whose name pattern begins with `files`.
    pub fn always(files: &str) -> Self {
        Self { times: Times::Always, files: files.into() }
    }

    /// Returns whether the fault happens in the current call. `kind` is the name pattern of the call's file.
    pub(super) fn strike(&mut self, kind: &str) -> bool {
        self.files.contain(kind) && self.times.strike()
    }
}

/// A delay that is added to syncs. If it applies to all files, it also blocks the disk's other operations.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stall {
    pub time: Duration,
    pub files: Files,
}

impl Stall {
    pub fn new(time: Duration, files: &str) -> Self {
        Self { time, files: files.into() }
    }
}

/// The faults of a disk; none by default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Faults {
    /// Calls that fail and do nothing. Data that a failed sync should have saved is lost, even if a later sync
    /// succeeds.
    pub fails: BTreeMap<Call, Aim>,
    /// Calls during which the machine loses power. An interrupted sync has no effect; any other call is executed, but
    /// its effect may be lost. The fault stays armed across restarts.
    pub loses_power: BTreeMap<Call, Aim>,
    /// Syncs that report success without making anything durable.
    pub sync_lies: Aim,
    pub sync_stalls: Stall,
    /// Writes that go to a wrong offset in their file.
    pub write_misdirected: Aim,
    /// Capacity of the disk. Writes beyond it fail. `None` means no limit.
    pub capacity_bytes: Option<u64>,
    /// Each operation takes `1 + slowdown` times its normal duration.
    pub slowdown: u32,
    /// When stalls and slowdowns end, in nanoseconds of the simulator's global time. `None` means that they last until
    /// they are switched off.
    pub(super) slow_until: Option<u64>,
}

impl Faults {
    /// The true time at which stalls and slowdowns end, if they have a limit.
    pub fn slow_until(&self) -> Option<Duration> {
        self.slow_until.map(Duration::from_nanos)
    }

    /// Removes the stall and the slowdown if their time is over.
    pub(super) fn expire(&mut self, now: u64) {
        if self.slow_until.is_some_and(|until| until <= now) {
            self.sync_stalls = Stall::default();
            self.slowdown = 0;
            self.slow_until = None;
        }
    }
}
