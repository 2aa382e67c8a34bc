//! Counts how often the data directory of each member was replaced.
//!
//! A directory's own generation is the one in its own state. Only the snapshot of a repair can raise it, because members
//! that know a later generation do not talk to the directory.

use std::collections::BTreeMap;

use detcd_machine::{Command, Machine, MemberAttributes};

const PREFIX: &str = "generation ";

/// The generation of a member's data directory. Every member begins with 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Generation {
    pub member: u64,
    pub number: u64,
}

impl Generation {
    /// The generation is replicated as the name of the inverted member id, so that earlier releases can apply it
    /// without knowing it.
    pub fn to_command(self) -> Command {
        let name = format!("{PREFIX}{}", self.number);
        Command::SetMember(MemberAttributes { id: !self.member, name, client_urls: Vec::new() })
    }

    pub fn from_attributes(attributes: &MemberAttributes) -> Option<Self> {
        let number = attributes.name.strip_prefix(PREFIX)?.parse().ok()?;
        Some(Self { member: !attributes.id, number })
    }

    pub(super) fn all(machine: &Machine) -> BTreeMap<u64, u64> {
        let all = machine.members().values().filter_map(Self::from_attributes);
        all.map(|it| (it.member, it.number)).collect()
    }
}
