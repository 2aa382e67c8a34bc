//! Defines how a step selects members and links.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

/// A selection of members, made when the step is executed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Who {
    /// The member with this number.
    Member(usize),
    Leader,
    /// A random running member other than the leader.
    Follower,
    Followers,
    /// A random running member.
    Any,
    All,
    /// All learners.
    Learner,
    /// The member with this name; see [`Action::Remember`](super::Action::Remember).
    Named(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkEnd {
    Members(Who),
    Clients,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Split {
    Groups(Vec<BTreeSet<usize>>),
    /// Separates the largest possible minority, including the selected member, from the other members.
    MinorityWith(Who),
    /// Separates the smallest possible majority, including the selected member, from the other members.
    MajorityWith(Who),
    /// Every member can reach only its two neighbours.
    Ring,
}

impl Display for Who {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Member(number) => write!(out, "{number}"),
            Self::Leader => write!(out, "leader"),
            Self::Follower => write!(out, "follower"),
            Self::Followers => write!(out, "followers"),
            Self::Any => write!(out, "any"),
            Self::All => write!(out, "all"),
            Self::Learner => write!(out, "learner"),
            Self::Named(name) => write!(out, "{name}"),
        }
    }
}

impl Display for LinkEnd {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Members(who) => write!(out, "{who}"),
            Self::Clients => out.write_str("clients"),
        }
    }
}

impl Display for Split {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::MinorityWith(who) => write!(out, "minority {who}"),
            Self::MajorityWith(who) => write!(out, "majority {who}"),
            Self::Ring => write!(out, "ring"),
            Self::Groups(groups) => {
                let words: Vec<String> = groups
                    .iter()
                    .map(|group| {
                        let members: Vec<String> = group.iter().map(usize::to_string).collect();
                        format!("{{{}}}", members.join(" "))
                    })
                    .collect();
                out.write_str(&words.join(" "))
            }
        }
    }
}
