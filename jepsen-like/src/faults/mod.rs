//! Faults of real clusters, drawn from a seed or read from a script.
//!
//! A [`Schedule`] can be printed as text, edited and read again:
//!
//! ```text
//! at 12s kill 2 for 3s
//! at 30500ms cut 1 - 3 for 8s
//! ```
//!
//! Faults are scheduled by time alone, independently of the clients' requests.

mod draw;
mod inject;
mod script;

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

pub(crate) use self::draw::{Abilities, draw};
pub(crate) use self::inject::Injector;
pub(crate) use self::script::Schedule;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Step {
    /// The time from the start of the schedule.
    pub(crate) at: Duration,
    pub(crate) fault: Fault,
    pub(crate) lasting: Duration,
}

/// A fault of a process, a link, a disk or a clock. Each `usize` is a member's number, starting at 1.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Fault {
    /// Sends SIGKILL to a member, which stays down until the fault ends.
    Kill(usize),
    /// Sends SIGKILL to all members, which stay down until the fault ends.
    KillAll,
    /// Sends SIGTERM to a member, which stays down until the fault ends.
    Terminate(usize),
    /// Stops a member with SIGSTOP, until the fault ends.
    Pause(usize),
    /// Blocks both directions between a member and all others.
    Isolate(usize),
    /// Blocks both directions between two members.
    Cut(usize, usize),
    /// Blocks the direction from the first to the second member.
    OneWay(usize, usize),
    /// Delays messages between all members.
    Delay { least: Duration, most: Duration },
    /// Loses this percentage of the packets between all members. TCP retransmits them.
    Lose(u8),
    /// Restarts the member with a slow disk: each fsync takes this much longer.
    SlowDisk(usize, Duration),
    /// Restarts the member with a disk on which fsyncs fail after this many successful ones.
    FailingDisk(usize, u32),
    /// Restarts the member with a disk that is full after this many writes.
    FullDisk(usize, u32),
    /// Moves the member's wall clock by this many seconds, and moves it back when the fault ends.
    StepClock(usize, i64),
}

impl Fault {
    /// The keyword for this fault in scripts.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Self::Kill(_) => "kill",
            Self::KillAll => "kill-all",
            Self::Terminate(_) => "terminate",
            Self::Pause(_) => "pause",
            Self::Isolate(_) => "isolate",
            Self::Cut(..) => "cut",
            Self::OneWay(..) => "one-way",
            Self::Delay { .. } => "delay",
            Self::Lose(_) => "lose",
            Self::SlowDisk(..) => "slow-disk",
            Self::FailingDisk(..) => "failing-disk",
            Self::FullDisk(..) => "full-disk",
            Self::StepClock(..) => "step-clock",
        }
    }
}

/// A duration in the format of scripts, in whole milliseconds.
struct Span(Duration);

impl Display for Span {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let millis = self.0.as_millis();
        if millis.is_multiple_of(1_000) {
            write!(out, "{}s", millis / 1_000)
        } else {
            write!(out, "{millis}ms")
        }
    }
}

impl Display for Fault {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "{}", self.kind())?;
        match self {
            Self::KillAll => Ok(()),
            Self::Kill(member)
            | Self::Terminate(member)
            | Self::Pause(member)
            | Self::Isolate(member) => write!(out, " {member}"),
            Self::Cut(one, other) | Self::OneWay(one, other) => write!(out, " {one} - {other}"),
            Self::Delay { least, most } => write!(out, " by {}..{}", Span(*least), Span(*most)),
            Self::Lose(percent) => write!(out, " {percent} percent"),
            Self::SlowDisk(member, by) => write!(out, " {member} by {}", Span(*by)),
            Self::FailingDisk(member, after) | Self::FullDisk(member, after) => {
                write!(out, " {member} after {after}")
            }
            Self::StepClock(member, seconds) => write!(out, " {member} by {seconds}s"),
        }
    }
}

impl Display for Step {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "at {} {} for {}", Span(self.at), self.fault, Span(self.lasting))
    }
}
