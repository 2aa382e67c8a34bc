//! The kinds of steps. Campaigns count steps by kind.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::fmt::{self, Display, Formatter};

use scenario_language::{Harm, LinkFaultKind, named};

use super::accident::AccidentKind;
use super::machine_fault::MachineFaultKind;
use super::maintenance::Maintenance;
use super::membership_change::MembershipChangeKind;

/// The kind of a step, without its parameters. Kinds compare by name, so a map with kinds as keys supports lookups by
/// name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepKind {
    Machine(MachineFaultKind),
    Link(LinkFaultKind),
    Membership(MembershipChangeKind),
    Upkeep(Maintenance),
    Other(OtherKind),
    Accident(AccidentKind),
}

named! {
    pub enum OtherKind {
        Restart = "restart",
        Reload = "reload",
        Heal = "heal",
        Compact = "compact",
        Burst = "burst",
        Grant = "grant",
        Fill = "fill",
        Empty = "empty",
        Remember = "remember",
        Check = "check",
        Await = "await",
        Send = "send",
    }
}

impl StepKind {
    /// The first word of the step in scripts.
    pub fn name(self) -> &'static str {
        match self {
            Self::Machine(kind) => kind.name(),
            Self::Link(kind) => kind.name(),
            Self::Membership(kind) => kind.name(),
            Self::Upkeep(kind) => kind.name(),
            Self::Other(kind) => kind.name(),
            Self::Accident(kind) => kind.name(),
        }
    }

    pub fn all() -> impl Iterator<Item = Self> {
        (MachineFaultKind::ALL.iter().copied().map(Self::Machine))
            .chain(LinkFaultKind::ALL.iter().copied().map(Self::Link))
            .chain(MembershipChangeKind::ALL.iter().copied().map(Self::Membership))
            .chain(Maintenance::ALL.iter().copied().map(Self::Upkeep))
            .chain(OtherKind::ALL.iter().copied().map(Self::Other))
            .chain(AccidentKind::ALL.iter().copied().map(Self::Accident))
    }

    pub fn of(name: &str) -> Option<Self> {
        Self::all().find(|kind| kind.name() == name)
    }

    /// The category of the step's effect. `None` if the step is not a fault of a machine or link.
    pub fn harm(self) -> Option<Harm> {
        match self {
            Self::Machine(kind) => Some(kind.harm()),
            Self::Link(kind) => Some(kind.harm()),
            Self::Accident(kind) => kind.harm(),
            Self::Membership(_) | Self::Upkeep(_) | Self::Other(_) => None,
        }
    }
}

impl Display for StepKind {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        out.write_str(self.name())
    }
}

impl Ord for StepKind {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name().cmp(other.name())
    }
}

impl PartialOrd for StepKind {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Borrow<str> for StepKind {
    fn borrow(&self) -> &str {
        self.name()
    }
}

impl From<MachineFaultKind> for StepKind {
    fn from(kind: MachineFaultKind) -> Self {
        Self::Machine(kind)
    }
}

impl From<AccidentKind> for StepKind {
    fn from(kind: AccidentKind) -> Self {
        Self::Accident(kind)
    }
}

impl From<MembershipChangeKind> for StepKind {
    fn from(kind: MembershipChangeKind) -> Self {
        Self::Membership(kind)
    }
}

impl From<Maintenance> for StepKind {
    fn from(kind: Maintenance) -> Self {
        Self::Upkeep(kind)
    }
}

impl From<OtherKind> for StepKind {
    fn from(kind: OtherKind) -> Self {
        Self::Other(kind)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_kind_has_its_own_name() {
        let all: Vec<StepKind> = StepKind::all().collect();
        assert!(all.iter().all(|kind| StepKind::of(kind.name()) == Some(*kind)), "{all:?}");
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len());
    }
}
