//! Defines the faults of links between members, and between members and clients.
//!
//! `scenarios/src/run/faults/link_faults.rs` contains their effects in a simulation.

use std::fmt::{self, Display, Formatter};
use std::ops::RangeInclusive;
use std::time::Duration;

use crate::{Cursor, Harm, LinkEnd, Parsed, Scope, Span, Split, Who, named};

named! {
    pub enum LinkFaultKind {
        Partition = "partition",
        Cut = "cut",
        OneWay = "one-way",
        Flap = "flap",
        Swizzle = "swizzle",
        Reset = "reset",
        HalfOpen = "half-open",
        Delay = "delay",
        Lose = "lose",
        Bandwidth = "bandwidth",
        Clog = "clog",
    }
}

/// How long links stay cut. `None` means until they are healed.
type Lasting = Option<Duration>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LinkFault {
    /// Members of different groups cannot reach each other. Clients can reach all members.
    Partition(Split, Lasting),
    /// Disconnects the selected members, in both directions, from other members or from all clients.
    Cut(Who, LinkEnd, Lasting),
    /// Blocks messages from the first set of members to the second.
    OneWay(Who, Who, Lasting),
    /// Cuts and heals the links between two sets of members repeatedly.
    Flap {
        one: Who,
        other: Who,
        /// How long the links stay cut, and how long they stay healed.
        every: Duration,
        /// The duration of the fault. Afterwards, the links stay healed.
        lasting: Duration,
    },
    /// Disconnects members one after another, and reconnects them in another order (FoundationDB's swizzle-clogging).
    Swizzle {
        /// The time between two disconnections or reconnections.
        every: Duration,
    },
    /// Resets all connections between the ends. New connections work.
    Reset(LinkEnd, LinkEnd),
    /// Connections between the ends become half-open: their packets are dropped without notice. New connections work.
    HalfOpen {
        one: LinkEnd,
        other: LinkEnd,
        /// Whether only packets from the first end are dropped.
        is_one_way: bool,
    },
    /// For the time `lasting`, the links between the ends are slow, lose messages or hold them back.
    Degrade { one: LinkEnd, other: LinkEnd, how: Degradation, lasting: Duration },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Degradation {
    /// The latency of each message is drawn from this range.
    Delay(RangeInclusive<Duration>),
    /// The percentage of messages that are lost and resent later.
    Loss(u32),
    /// The bandwidth is limited to this many bytes per second.
    Bandwidth(u64),
    /// All messages are held back until the fault ends.
    Clog,
}

impl LinkFaultKind {
    pub fn harm(self) -> Harm {
        match self {
            Self::Partition | Self::Cut | Self::OneWay | Self::Flap | Self::Swizzle => {
                Harm::CutLink
            }
            Self::Reset | Self::HalfOpen => Harm::BrokenConnection,
            Self::Delay | Self::Lose | Self::Bandwidth | Self::Clog => Harm::BadLink,
        }
    }
}

impl LinkFault {
    pub fn kind(&self) -> LinkFaultKind {
        match self {
            Self::Partition(..) => LinkFaultKind::Partition,
            Self::Cut(..) => LinkFaultKind::Cut,
            Self::OneWay(..) => LinkFaultKind::OneWay,
            Self::Flap { .. } => LinkFaultKind::Flap,
            Self::Swizzle { .. } => LinkFaultKind::Swizzle,
            Self::Reset(..) => LinkFaultKind::Reset,
            Self::HalfOpen { .. } => LinkFaultKind::HalfOpen,
            Self::Degrade { how, .. } => match how {
                Degradation::Delay(_) => LinkFaultKind::Delay,
                Degradation::Loss(_) => LinkFaultKind::Lose,
                Degradation::Bandwidth(_) => LinkFaultKind::Bandwidth,
                Degradation::Clog => LinkFaultKind::Clog,
            },
        }
    }

    /// Whether the fault's duration or size is zero.
    pub fn is_zero(&self) -> bool {
        match self {
            Self::Partition(_, lasting) | Self::Cut(.., lasting) | Self::OneWay(.., lasting) => {
                *lasting == Some(Duration::ZERO)
            }
            Self::Degrade { how: Degradation::Delay(by), .. } if by.end().is_zero() => true,
            Self::Flap { lasting, .. } | Self::Degrade { lasting, .. } => lasting.is_zero(),
            Self::Swizzle { .. } | Self::Reset(..) | Self::HalfOpen { .. } => false,
        }
    }

    /// Parses everything that follows the name of the step.
    pub fn parse(kind: LinkFaultKind, scope: &Scope<'_>, line: &mut Cursor<'_>) -> Parsed<Self> {
        Ok(match kind {
            LinkFaultKind::Partition => Self::Partition(scope.split(line)?, lasting(line)?),
            LinkFaultKind::Cut => {
                let who = scope.who(line)?;
                line.expect("from")?;
                Self::Cut(who, scope.link_end(0, line)?, lasting(line)?)
            }
            LinkFaultKind::OneWay => {
                let (from, to) = pair("->", scope, line)?;
                Self::OneWay(from, to, lasting(line)?)
            }
            LinkFaultKind::Flap => {
                let (one, other) = pair("-", scope, line)?;
                Self::Flap { one, other, every: line.every()?, lasting: line.lasting()? }
            }
            LinkFaultKind::Swizzle => Self::Swizzle { every: line.every()? },
            LinkFaultKind::Reset => {
                let (one, other) = link(0, scope, line)?;
                Self::Reset(one, other)
            }
            LinkFaultKind::HalfOpen => {
                let one = scope.link_end(0, line)?;
                let is_one_way = line.take("->");
                if !is_one_way {
                    line.expect("-")?;
                }
                let other = other_end(&one, 0, scope, line)?;
                Self::HalfOpen { one, other, is_one_way }
            }
            LinkFaultKind::Delay => degrade(0, scope, line, |line| {
                line.expect("by")?;
                Ok(Degradation::Delay(line.moment()?))
            })?,
            LinkFaultKind::Lose => degrade(1, scope, line, |line| {
                let percent = line.small(1..=100)?;
                line.expect("percent")?;
                Ok(Degradation::Loss(percent))
            })?,
            LinkFaultKind::Bandwidth => {
                degrade(1, scope, line, |line| Ok(Degradation::Bandwidth(line.bandwidth()?)))?
            }
            LinkFaultKind::Clog => degrade(0, scope, line, |_| Ok(Degradation::Clog))?,
        })
    }
}

fn lasting(line: &mut Cursor<'_>) -> Parsed<Lasting> {
    line.take("for").then(|| line.duration()).transpose()
}

/// Parses a fault that degrades a link. `how` parses the fault's parameters. `arguments` is how many numbers those
/// parameters start with, so that they are not read as member numbers.
fn degrade(
    arguments: usize,
    scope: &Scope<'_>,
    line: &mut Cursor<'_>,
    how: fn(&mut Cursor<'_>) -> Parsed<Degradation>,
) -> Parsed<LinkFault> {
    let (one, other) = link(arguments, scope, line)?;
    Ok(LinkFault::Degrade { one, other, how: how(line)?, lasting: line.lasting()? })
}

fn pair(between: &str, scope: &Scope<'_>, line: &mut Cursor<'_>) -> Parsed<(Who, Who)> {
    let first = scope.who(line)?;
    line.expect(between)?;
    Ok((first, scope.who(line)?))
}

fn link(arguments: usize, scope: &Scope<'_>, line: &mut Cursor<'_>) -> Parsed<(LinkEnd, LinkEnd)> {
    let one = scope.link_end(0, line)?;
    line.expect("-")?;
    let other = other_end(&one, arguments, scope, line)?;
    Ok((one, other))
}

fn other_end(
    one: &LinkEnd,
    arguments: usize,
    scope: &Scope<'_>,
    line: &mut Cursor<'_>,
) -> Parsed<LinkEnd> {
    let other = scope.link_end(arguments, line)?;
    if (one, &other) == (&LinkEnd::Clients, &LinkEnd::Clients) {
        return line.error("clients have no links to clients");
    }
    Ok(other)
}

impl Display for LinkFault {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        write!(out, "{} ", self.kind().name())?;
        let time =
            |lasting: &Lasting| lasting.map_or(String::new(), |it| format!(" for {}", Span(it)));
        match self {
            Self::Partition(split, lasting) => write!(out, "{split}{}", time(lasting)),
            Self::Cut(who, from, lasting) => write!(out, "{who} from {from}{}", time(lasting)),
            Self::OneWay(from, to, lasting) => write!(out, "{from} -> {to}{}", time(lasting)),
            Self::Flap { one, other, every, lasting } => {
                write!(out, "{one} - {other} every {} for {}", Span(*every), Span(*lasting))
            }
            Self::Swizzle { every } => write!(out, "every {}", Span(*every)),
            Self::Reset(one, other) => write!(out, "{one} - {other}"),
            Self::HalfOpen { one, other, is_one_way } => {
                let between = if *is_one_way { "->" } else { "-" };
                write!(out, "{one} {between} {other}")
            }
            Self::Degrade { one, other, how, lasting } => {
                write!(out, "{one} - {other} ")?;
                if *how != Degradation::Clog {
                    write!(out, "{how} ")?;
                }
                write!(out, "for {}", Span(*lasting))
            }
        }
    }
}

impl Display for Degradation {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Delay(range) => {
                write!(out, "by {}..{}", Span(*range.start()), Span(*range.end()))
            }
            Self::Loss(percent) => write!(out, "{percent} percent"),
            Self::Bandwidth(bytes) => write!(out, "{bytes} bytes per second"),
            Self::Clog => Ok(()),
        }
    }
}
