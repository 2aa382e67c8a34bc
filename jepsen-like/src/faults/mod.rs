//! Faults of real clusters, drawn from a seed or read from a script.
//!
//! A [`Schedule`] is written in the steps of the scenario language:
//!
//! ```text
//! at 12s kill 2
//! at 15s restart 2
//! at 30500ms cut 1 from 3 for 8s
//! ```
//!
//! Faults are scheduled by time alone, independently of the clients' requests.

mod draw;
mod inject;
mod links;
mod old_syntax;
mod script;

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use scenario_language::{LinkFault, Span};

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
    /// Sends SIGTERM to a member, which stays down until the fault ends.
    Terminate(usize),
    /// Stops a member with SIGSTOP, until the fault ends.
    Pause(usize),
    /// One of the faults for which [`links::effect`] has an answer.
    Link(LinkFault),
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
            Self::Terminate(_) => "terminate",
            Self::Pause(_) => "pause",
            Self::Link(fault) => fault.kind().name(),
            Self::SlowDisk(..) => "slow-disk",
            Self::FailingDisk(..) => "fail-disk",
            Self::FullDisk(..) => "fill-disk",
            Self::StepClock(..) => "step-clock",
        }
    }

    /// The member that the fault affects. `None` for a fault of links.
    pub(crate) fn member(&self) -> Option<usize> {
        match *self {
            Self::Kill(member)
            | Self::Terminate(member)
            | Self::Pause(member)
            | Self::SlowDisk(member, _)
            | Self::FailingDisk(member, _)
            | Self::FullDisk(member, _)
            | Self::StepClock(member, _) => Some(member),
            Self::Link(_) => None,
        }
    }
}

impl Display for Fault {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let kind = self.kind();
        match self {
            Self::Kill(member) | Self::Terminate(member) | Self::Pause(member) => {
                write!(out, "{kind} {member}")
            }
            Self::Link(fault) => write!(out, "{fault}"),
            Self::SlowDisk(member, by) => write!(out, "{kind} {member} by {}", Span(*by)),
            Self::FailingDisk(member, after) => write!(out, "{kind} {member} sync after {after}"),
            Self::FullDisk(member, after) => write!(out, "{kind} {member} after {after}"),
            Self::StepClock(member, seconds) => write!(out, "{kind} {member} {}", seconds * 1_000),
        }
    }
}
