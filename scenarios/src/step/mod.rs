//! Defines the steps of a plan: faults, membership changes, requests and checks.
//!
//! Each family of steps has a file with its names and parameters, and their syntax in scripts. Selections and
//! the faults of links come from `scenario-language`. The `run` module executes the steps.

mod accident;
mod kind;
mod machine_fault;
mod maintenance;
mod membership_change;
mod reload;
mod trigger;

use std::fmt::{self, Display, Formatter};
use std::ops::RangeInclusive;
use std::time::Duration;

use scenario_language::Span;
pub use scenario_language::{
    Amount, Degradation, Harm, LinkEnd, LinkFault, LinkFaultKind, Pool, Split, Who,
};

pub use self::accident::{Accident, AccidentKind, VolumeDamage};
pub use self::kind::{OtherKind, StepKind};
pub use self::machine_fault::{Damage, MachineFault, MachineFaultKind};
pub use self::maintenance::Maintenance;
pub use self::membership_change::{MembershipChange, MembershipChangeKind};
pub use self::reload::Reload;
pub use self::trigger::Trigger;

#[deprecated(note = "use `Maintenance`")]
pub type Upkeep = Maintenance;

/// The number of parallel client sessions that a `grant` step uses to grant its leases.
pub const GRANTERS: usize = 40;
/// The number of clients per member that `check serves` starts one after another. A write that an old leader has lost
/// blocks its client until the timeout.
pub const PROBES: u8 = 4;

/// An action with its time, counted from the start of the workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The earliest and latest time of the step. The seed selects a time in this range.
    pub at: RangeInclusive<Duration>,
    pub action: Action,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Action {
    /// Injects a fault into the machines of the selected members.
    Machine(Who, MachineFault),
    /// Copies, replaces or damages the volumes of the selected members.
    Accident(Who, Accident),
    Link(LinkFault),
    /// Changes the membership after all earlier changes are complete.
    Membership(MembershipChange),
    /// Sends a maintenance request to the selected members.
    Upkeep(Who, Maintenance),
    /// Restarts the selected members that are down.
    Restart(Who),
    /// Changes settings of the selected members while they run.
    Reload(Who, Reload),
    /// Reconnects all cut links. Degraded links stay degraded.
    Heal,
    /// Compacts the history.
    Compact {
        /// The number of older revisions that stay readable.
        keep: u64,
    },
    /// Writes at full speed, in addition to the workload.
    Burst {
        puts: u64,
        /// The minimum size of the values.
        bytes: usize,
    },
    /// Sends requests to each selected member at once, each from a client of its own.
    Send {
        count: usize,
        probe: Probe,
        via: Who,
    },
    /// Grants leases at full speed, each with a key, and lets them expire.
    GrantLeases {
        leases: u64,
        ttl: Duration,
    },
    /// Writes up to this many large values, and stops when the quota is exceeded.
    Fill(u64),
    /// Deletes all keys.
    Empty,
    /// Gives a member a name. Later steps can use the name to select the same member, for example after another member
    /// became leader.
    Remember(Who, String),
    /// Waits for an event inside any member, and gives that member a name. The wait delays all later steps.
    Await {
        trigger: Trigger,
        name: String,
        /// The longest wait. Afterwards, the name selects no member.
        within: Duration,
    },
    /// Checks that a request succeeds in time despite all faults.
    Serves {
        probe: Probe,
        /// The member to ask; `None` for any member.
        via: Option<Who>,
        /// The time limit, including retries.
        within: Duration,
    },
}

/// The request that `check serves` or `send` sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    Write,
    /// A linearizable read. It adds no log entry, so it shows whether a member catches up in an idle cluster.
    Read,
}

impl Display for Probe {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Write => "write",
            Self::Read => "read",
        })
    }
}

impl Action {
    pub fn kind(&self) -> StepKind {
        StepKind::Other(match self {
            Self::Machine(_, fault) => return StepKind::Machine(fault.kind()),
            Self::Accident(_, accident) => return StepKind::Accident(accident.kind()),
            Self::Link(fault) => return StepKind::Link(fault.kind()),
            Self::Membership(change) => return StepKind::Membership(change.kind()),
            Self::Upkeep(_, upkeep) => return StepKind::Upkeep(*upkeep),
            Self::Restart(_) => OtherKind::Restart,
            Self::Reload(..) => OtherKind::Reload,
            Self::Heal => OtherKind::Heal,
            Self::Compact { .. } => OtherKind::Compact,
            Self::Burst { .. } => OtherKind::Burst,
            Self::Send { .. } => OtherKind::Send,
            Self::GrantLeases { .. } => OtherKind::Grant,
            Self::Fill(_) => OtherKind::Fill,
            Self::Empty => OtherKind::Empty,
            Self::Remember(..) => OtherKind::Remember,
            Self::Await { .. } => OtherKind::Await,
            Self::Serves { .. } => OtherKind::Check,
        })
    }

    /// The number of additional clients that the step needs in a cluster of at most `members` members.
    pub fn sessions(&self, members: usize) -> usize {
        match self {
            Self::Burst { .. } => 4,
            Self::GrantLeases { .. } => GRANTERS,
            Self::Compact { .. } => 1,
            Self::Send { count, .. } => count * members,
            Self::Serves { .. } => members * usize::from(PROBES),
            _ => 0,
        }
    }

    /// Whether the step appears in coverage statistics. Steps that only end faults, name members or check the cluster
    /// do not.
    pub fn is_class(&self) -> bool {
        !matches!(self, Self::Restart(_) | Self::Heal | Self::Remember(..) | Self::Serves { .. })
    }

    /// Whether the step completes in the background. If so, the run learns only later whether the step had an effect.
    pub fn is_told_later(&self) -> bool {
        match self {
            Self::Machine(_, fault) => fault.waits(),
            Self::Accident(..)
            | Self::Membership(_)
            | Self::Reload(..)
            | Self::Upkeep(..)
            | Self::Compact { .. } => true,
            _ => false,
        }
    }

    /// Whether the step is sent from the maintenance client's machine. Membership changes use a separate machine.
    pub fn is_upkeep(&self) -> bool {
        matches!(self, Self::Upkeep(..) | Self::Fill(_) | Self::Empty)
    }

    /// Whether the step is a fault. Steps that end a fault, send requests or check the cluster are not faults.
    pub fn hurts(&self) -> bool {
        match self {
            Self::Machine(..) | Self::Accident(..) | Self::Link(_) => true,
            Self::Membership(change) => change.hurts(),
            _ => false,
        }
    }
}

impl Display for Step {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let (from, to) = (*self.at.start(), *self.at.end());
        if from == to {
            write!(out, "at {} {}", Span(from), self.action)
        } else {
            write!(out, "at {}..{} {}", Span(from), Span(to), self.action)
        }
    }
}

impl Display for Action {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let kind = self.kind();
        match self {
            Self::Machine(who, fault) => fault.print(who, out),
            Self::Accident(who, accident) => accident.print(who, out),
            Self::Link(fault) => write!(out, "{fault}"),
            Self::Membership(change) => write!(out, "{change}"),
            Self::Upkeep(who, _) | Self::Restart(who) => write!(out, "{kind} {who}"),
            Self::Reload(who, reload) => write!(out, "{kind} {who}{reload}"),
            Self::Heal | Self::Empty | Self::Compact { keep: 0 } => write!(out, "{kind}"),
            Self::Compact { keep } => write!(out, "{kind} keep {keep}"),
            Self::Burst { puts, bytes: 0 } | Self::Fill(puts) => write!(out, "{kind} {puts}"),
            Self::Burst { puts, bytes } => write!(out, "{kind} {puts} of {bytes} bytes"),
            Self::GrantLeases { leases, ttl } => {
                write!(out, "{kind} {leases} leases for {}", Span(*ttl))
            }
            Self::Send { count, probe, via } => {
                write!(out, "{kind} {count} {probe}s through {via}")
            }
            Self::Remember(who, name) => write!(out, "{kind} {who} as {name}"),
            Self::Await { trigger, name, within } => {
                write!(out, "{kind} {} as {name} within {}", trigger.name(), Span(*within))
            }
            Self::Serves { probe, via, within } => {
                let reads = if *probe == Probe::Read { " reads" } else { "" };
                let through = via.as_ref().map_or(String::new(), |via| format!(" through {via}"));
                write!(out, "{kind} serves{reads}{through} within {}", Span(*within))
            }
        }
    }
}
