//! Defines the faults of machines: of their processes, disks and clocks.
//!
//! `run/faults/machine_faults.rs` contains their effects.

use std::fmt::{self, Formatter};
use std::time::Duration;

use scenario_language::{Cursor, Harm, Parsed, Span, Who, named};
use sim::disk::{Call, files_like};

use crate::disk_calls::places;

/// The maximum number of milliseconds by which a wall clock jumps: a day.
const CLOCK_STEP_MAX: u64 = 86_400_000;
/// The maximum error of a clock's rate, in parts per million.
const DRIFT_MAX: u64 = 500_000;

named! {
    pub enum MachineFaultKind {
        Kill = "kill",
        PowerLoss = "power-loss",
        PowerLossInWrite = "power-loss-in-write",
        PowerLossIn = "power-loss-in",
        Pause = "pause",
        Preempt = "preempt",
        RestartLoop = "restart-loop",
        LoseDisk = "lose-disk",
        SlowDisk = "slow-disk",
        StallDisk = "stall-disk",
        FillDisk = "fill-disk",
        FailDisk = "fail-disk",
        FlipBit = "flip-bit",
        BreakSector = "break-sector",
        StrayWrite = "stray-write",
        MisdirectWrite = "misdirect-write",
        Drift = "drift",
        StepClock = "step-clock",
        ShutDown = "shut-down",
    }
}

/// A fault of a machine's process, disk or clock.
///
/// The `files` fields select files by a prefix of their name pattern (see [`sim::disk::files_like`]), such as `wal`.
/// Empty means all files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MachineFault {
    /// The process ends. Its disk keeps all written data.
    Kill,
    /// The process gets SIGTERM. The step ends when the process has ended.
    ShutDown,
    /// The machine loses power. Unsynced data may be lost.
    PowerLoss,
    /// The machine loses power during a disk operation. Any part of the operation may have taken effect.
    PowerLossInWrite,
    /// The machine loses power during the next disk call of this kind.
    PowerLossIn { call: Call, files: String },
    /// The process is paused for the time `lasting`.
    Pause { lasting: Duration },
    /// Pieces of blocking work start or end late, so other tasks overtake them.
    Preempt { lasting: Duration },
    /// The process is killed and restarted repeatedly.
    RestartLoop {
        /// How long the process stays down, and how long it runs.
        every: Duration,
        /// The duration of the fault. Afterwards, the process keeps running.
        lasting: Duration,
    },
    /// The process is killed, and its disk is erased.
    LoseDisk,
    /// Disk operations are slower by the factor `times`.
    SlowDisk { times: u32, lasting: Duration },
    /// Syncs of the selected files block until the fault ends, after `lasting`.
    StallDisk { files: String, lasting: Duration },
    /// The disk has no free space.
    FillDisk { lasting: Duration },
    /// The next disk call of this kind fails. The member may then stop, because the content of the disk is unknown.
    FailDisk { call: Call, files: String },
    /// Stored data becomes corrupt. The member can notice this only when it reads the data. The newest log file is
    /// never affected, because damage at the end of a log looks the same as a write that a power loss interrupted.
    Damage { damage: Damage, files: String },
    /// The next write goes to a wrong offset in its file. The member can notice this only when it reads the data.
    MisdirectWrite { files: String },
    /// The clock runs too fast or too slowly until all faults are healed.
    Drift {
        /// The rate error in parts per million. Positive values make the clock run fast.
        ppm: i32,
    },
    /// The wall clock jumps once.
    StepClock {
        /// The size of the jump. Positive values move the clock forward.
        millis: i64,
    },
}

/// Corruption of data that was written and synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Damage {
    /// One bit is inverted.
    FlipBit,
    /// A sector is unreadable.
    BreakSector,
    /// A sector contains the data of another sector, as if a write had gone to the wrong place.
    StrayWrite,
}

impl Damage {
    pub const ALL: [Self; 3] = [Self::FlipBit, Self::BreakSector, Self::StrayWrite];

    pub fn kind(self) -> MachineFaultKind {
        match self {
            Self::FlipBit => MachineFaultKind::FlipBit,
            Self::BreakSector => MachineFaultKind::BreakSector,
            Self::StrayWrite => MachineFaultKind::StrayWrite,
        }
    }
}

impl MachineFaultKind {
    /// How many numeric arguments directly follow the list of members in a script, such as the `5000` in
    /// `drift 1 2 5000`.
    pub(crate) fn leading_numbers(self) -> usize {
        usize::from(matches!(self, Self::SlowDisk | Self::Drift | Self::StepClock))
    }

    pub fn harm(self) -> Harm {
        match self {
            Self::Kill
            | Self::ShutDown
            | Self::PowerLoss
            | Self::PowerLossInWrite
            | Self::PowerLossIn
            | Self::Pause
            | Self::RestartLoop
            | Self::LoseDisk => Harm::Outage,
            Self::SlowDisk | Self::StallDisk | Self::Preempt => Harm::SlowDisk,
            Self::FillDisk | Self::FailDisk => Harm::FailedDisk,
            Self::FlipBit | Self::BreakSector | Self::StrayWrite => Harm::DamagedData,
            Self::MisdirectWrite => Harm::MisdirectedWrite,
            Self::Drift => Harm::ClockDrift,
            Self::StepClock => Harm::ClockStep,
        }
    }
}

impl MachineFault {
    pub fn kind(&self) -> MachineFaultKind {
        match self {
            Self::Kill => MachineFaultKind::Kill,
            Self::ShutDown => MachineFaultKind::ShutDown,
            Self::PowerLoss => MachineFaultKind::PowerLoss,
            Self::PowerLossInWrite => MachineFaultKind::PowerLossInWrite,
            Self::PowerLossIn { .. } => MachineFaultKind::PowerLossIn,
            Self::Pause { .. } => MachineFaultKind::Pause,
            Self::Preempt { .. } => MachineFaultKind::Preempt,
            Self::RestartLoop { .. } => MachineFaultKind::RestartLoop,
            Self::LoseDisk => MachineFaultKind::LoseDisk,
            Self::SlowDisk { .. } => MachineFaultKind::SlowDisk,
            Self::StallDisk { .. } => MachineFaultKind::StallDisk,
            Self::FillDisk { .. } => MachineFaultKind::FillDisk,
            Self::FailDisk { .. } => MachineFaultKind::FailDisk,
            Self::Damage { damage, .. } => damage.kind(),
            Self::MisdirectWrite { .. } => MachineFaultKind::MisdirectWrite,
            Self::Drift { .. } => MachineFaultKind::Drift,
            Self::StepClock { .. } => MachineFaultKind::StepClock,
        }
    }

    /// Whether the fault's duration or size is zero. False for a restart loop, which kills at least once.
    pub fn is_zero(&self) -> bool {
        match self {
            Self::Pause { lasting }
            | Self::Preempt { lasting }
            | Self::SlowDisk { lasting, .. }
            | Self::StallDisk { lasting, .. }
            | Self::FillDisk { lasting } => lasting.is_zero(),
            Self::Drift { ppm } => *ppm == 0,
            Self::StepClock { millis } => *millis == 0,
            _ => false,
        }
    }

    pub(crate) fn destroys_data(&self) -> bool {
        matches!(self, Self::Damage { .. } | Self::MisdirectWrite { .. } | Self::LoseDisk)
    }

    /// Whether the fault takes effect only at the next matching disk call. That call may never happen.
    pub fn waits(&self) -> bool {
        matches!(
            self,
            Self::FailDisk { .. } | Self::PowerLossIn { .. } | Self::MisdirectWrite { .. }
        )
    }

    /// Parses the fault's parameters, which follow the selection of members in a script line.
    pub(crate) fn parse(kind: MachineFaultKind, line: &mut Cursor<'_>) -> Parsed<Self> {
        Ok(match kind {
            MachineFaultKind::Kill => Self::Kill,
            MachineFaultKind::ShutDown => Self::ShutDown,
            MachineFaultKind::PowerLoss => Self::PowerLoss,
            MachineFaultKind::PowerLossInWrite => Self::PowerLossInWrite,
            MachineFaultKind::PowerLossIn => {
                let (call, files) = disk_call(line)?;
                Self::PowerLossIn { call, files }
            }
            MachineFaultKind::Pause => Self::Pause { lasting: line.lasting()? },
            MachineFaultKind::Preempt => Self::Preempt { lasting: line.lasting()? },
            MachineFaultKind::RestartLoop => {
                Self::RestartLoop { every: line.every()?, lasting: line.lasting()? }
            }
            MachineFaultKind::LoseDisk => Self::LoseDisk,
            MachineFaultKind::SlowDisk => {
                let times = line.small(2..=10_000)?;
                line.expect("times")?;
                Self::SlowDisk { times, lasting: line.lasting()? }
            }
            MachineFaultKind::StallDisk => {
                Self::StallDisk { files: files(line)?, lasting: line.lasting()? }
            }
            MachineFaultKind::FillDisk => Self::FillDisk { lasting: line.lasting()? },
            MachineFaultKind::FailDisk => {
                let (call, files) = disk_call(line)?;
                Self::FailDisk { call, files }
            }
            MachineFaultKind::FlipBit => {
                Self::Damage { damage: Damage::FlipBit, files: files(line)? }
            }
            MachineFaultKind::BreakSector => {
                Self::Damage { damage: Damage::BreakSector, files: files(line)? }
            }
            MachineFaultKind::StrayWrite => {
                Self::Damage { damage: Damage::StrayWrite, files: files(line)? }
            }
            MachineFaultKind::MisdirectWrite => Self::MisdirectWrite { files: files(line)? },
            MachineFaultKind::Drift => {
                Self::Drift { ppm: i32::try_from(line.signed(DRIFT_MAX)?).unwrap_or_default() }
            }
            MachineFaultKind::StepClock => Self::StepClock { millis: line.signed(CLOCK_STEP_MAX)? },
        })
    }

    pub(super) fn print(&self, who: &Who, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "{} {who}", self.kind().name())?;
        match self {
            Self::Kill
            | Self::ShutDown
            | Self::PowerLoss
            | Self::PowerLossInWrite
            | Self::LoseDisk => Ok(()),
            Self::Pause { lasting } | Self::Preempt { lasting } | Self::FillDisk { lasting } => {
                write!(out, " for {}", Span(*lasting))
            }
            Self::RestartLoop { every, lasting } => {
                write!(out, " every {} for {}", Span(*every), Span(*lasting))
            }
            Self::SlowDisk { times, lasting } => {
                write!(out, " {times} times for {}", Span(*lasting))
            }
            Self::StallDisk { files, lasting } => {
                print_files(out, files)?;
                write!(out, " for {}", Span(*lasting))
            }
            Self::PowerLossIn { call, files } | Self::FailDisk { call, files } => {
                write!(out, " {call}")?;
                print_files(out, files)
            }
            Self::Damage { files, .. } | Self::MisdirectWrite { files } => print_files(out, files),
            Self::Drift { ppm } => write!(out, " {ppm}"),
            Self::StepClock { millis } => write!(out, " {millis}"),
        }
    }
}

/// Parses a disk call and its files, such as `sync files wal`.
fn disk_call(line: &mut Cursor<'_>) -> Parsed<(Call, String)> {
    let call = line.one_of("a call of a disk", &Call::ALL, Call::name)?;
    let files = files(line)?;
    if call.is_about_names() && !files.is_empty() {
        return line.error(format!("{call} is about all files"));
    }
    Ok((call, files))
}

/// Parses an optional file name prefix, such as `files wal`. The default is the empty prefix, which matches all files.
fn files(line: &mut Cursor<'_>) -> Parsed<String> {
    let files = if line.take("files") { line.word("the start of a file name")? } else { "" };
    if !places().any(|(_, pattern)| pattern.starts_with(&files_like(files))) {
        return line.error(format!("no file begins with `{files}`: write `wal` or `state`"));
    }
    Ok(files.to_owned())
}

fn print_files(out: &mut Formatter<'_>, files: &str) -> fmt::Result {
    if files.is_empty() { Ok(()) } else { write!(out, " files {files}") }
}
