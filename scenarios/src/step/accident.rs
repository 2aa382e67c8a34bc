//! Defines the accidents with volumes. Unlike the other faults of disks, they may hit any number of members.
//!
//! `run/accidents` contains their effects and their checkers.

use std::fmt::{self, Formatter};

use scenario_language::{Cursor, Harm, Parsed, Who, named};

named! {
    pub enum AccidentKind {
        Copy = "copy-volume",
        Detach = "detach-volume",
        Attach = "attach-volume",
        Damage = "damage-volume",
    }
}

named! {
    pub enum VolumeDamage {
        /// One bit anywhere in the log or the database.
        Bit = "bit",
        /// Noise from any byte of the log or the database to the end of its block.
        Block = "block",
        /// One bit in the last bytes that were written to the log.
        LastBit = "last-bit",
        /// Noise from one of the last bytes that were written to the log to the end of its block.
        LastBlock = "last-block",
        /// The log ends within one of its last frames, as after a torn write.
        LastCut = "last-cut",
        /// Another value in one row of the database, with valid checksums.
        Value = "value",
    }
}

/// All accidents except `Copy` kill the member first. A name stands for one saved volume of each selected member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Accident {
    /// Saves the content of the volume at one moment, like a disk snapshot.
    Copy(String),
    /// Saves the volume, and leaves an empty mount point.
    Detach(String),
    /// Replaces the volume by a copy of a saved one: the member's own, or else that of the lowest member.
    Attach(String),
    Damage(VolumeDamage),
}

impl AccidentKind {
    pub fn harm(self) -> Option<Harm> {
        match self {
            Self::Copy => None,
            Self::Detach | Self::Attach => Some(Harm::Outage),
            Self::Damage => Some(Harm::DamagedData),
        }
    }
}

impl Accident {
    pub fn kind(&self) -> AccidentKind {
        match self {
            Self::Copy(_) => AccidentKind::Copy,
            Self::Detach(_) => AccidentKind::Detach,
            Self::Attach(_) => AccidentKind::Attach,
            Self::Damage(_) => AccidentKind::Damage,
        }
    }

    /// The name under which the step saves volumes.
    pub(crate) fn saves(&self) -> Option<&str> {
        match self {
            Self::Copy(name) | Self::Detach(name) => Some(name),
            Self::Attach(_) | Self::Damage(_) => None,
        }
    }

    /// Parses the parameters, which follow the selection of members. Earlier steps have saved the names in `saved`.
    pub(crate) fn parse(kind: AccidentKind, saved: &[&str], line: &mut Cursor<'_>) -> Parsed<Self> {
        Ok(match kind {
            AccidentKind::Copy => Self::Copy(name("as", line)?),
            AccidentKind::Detach => Self::Detach(name("as", line)?),
            AccidentKind::Attach => {
                let name = name("from", line)?;
                if !saved.contains(&name.as_str()) {
                    return line.error(format!("no earlier step saves a volume as `{name}`"));
                }
                Self::Attach(name)
            }
            AccidentKind::Damage => {
                Self::Damage(line.one_of("a damage", VolumeDamage::ALL, VolumeDamage::name)?)
            }
        })
    }

    pub(super) fn print(&self, who: &Who, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "{} {who} ", self.kind().name())?;
        match self {
            Self::Copy(name) | Self::Detach(name) => write!(out, "as {name}"),
            Self::Attach(name) => write!(out, "from {name}"),
            Self::Damage(damage) => out.write_str(damage.name()),
        }
    }
}

fn name(preposition: &str, line: &mut Cursor<'_>) -> Parsed<String> {
    line.expect(preposition)?;
    Ok(line.word("the name of a volume")?.to_owned())
}
