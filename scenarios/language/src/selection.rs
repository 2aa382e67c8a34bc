//! Defines how a step selects members and links.

use std::collections::BTreeSet;
use std::fmt::{self, Display, Formatter};

use crate::named;

/// A selection of members, made when the step is executed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Who {
    /// The member with this number.
    Member(usize),
    Listed(BTreeSet<usize>),
    Leader,
    /// A random running member other than the leader.
    Follower,
    Followers,
    /// A random running member.
    Any,
    All,
    /// All learners.
    Learner,
    /// The member that a `remember` step gave this name.
    Named(String),
    /// The given number of distinct running members, chosen at random.
    Several(Amount, Pool),
    /// A random running member that no earlier selection has chosen. Earlier selections of `All`, `Followers` or
    /// `Learner` do not count.
    Another(Pool),
    /// `A except B`: selects by `A` as if the members in `B` did not exist.
    Except(Box<Who>, Box<Who>),
}

named! {
    pub enum Amount {
        Two = "two",
        Three = "three",
        Four = "four",
    }
}

named! {
    /// The members from which a random selection draws.
    pub enum Pool {
        Members = "member",
        Followers = "follower",
    }
}

impl Amount {
    pub fn count(self) -> usize {
        match self {
            Self::Two => 2,
            Self::Three => 3,
            Self::Four => 4,
        }
    }
}

impl Who {
    /// The maximum number of selected members, in a cluster of size `members`.
    pub fn count_max(&self, members: usize) -> usize {
        match self {
            Self::All | Self::Followers => members,
            Self::Listed(listed) => listed.len(),
            Self::Several(amount, _) => amount.count(),
            Self::Except(who, _) => who.count_max(members),
            _ => 1,
        }
    }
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
            Self::Listed(members) => out.write_str(&spaced(members)),
            Self::Several(amount, pool) => write!(out, "{} {}s", amount.name(), pool.name()),
            Self::Another(pool) => write!(out, "another {}", pool.name()),
            Self::Except(who, spared) => write!(out, "{who} except {spared}"),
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
                let words: Vec<String> =
                    groups.iter().map(|group| format!("{{{}}}", spaced(group))).collect();
                out.write_str(&words.join(" "))
            }
        }
    }
}

fn spaced(members: &BTreeSet<usize>) -> String {
    members.iter().map(usize::to_string).collect::<Vec<_>>().join(" ")
}
