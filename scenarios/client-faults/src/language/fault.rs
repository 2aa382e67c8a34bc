//! The faults of calls, leases and watches.

use std::time::Duration;

use scenario_language::{Cursor, Parsed, named};

use super::trigger::prefix;
use super::{CallError, CallKind, Filter, Trigger};

named! {
    pub enum ClientFaultKind {
        ExpireLease = "expire-lease",
        DropKeepAlives = "drop-keep-alives",
        StallWatches = "stall-watches",
        ResetWatches = "reset-watches",
        CompactPastWatches = "compact-past-watches",
        CancelWatches = "cancel-watches",
        LoseReply = "lose-reply",
        FailCall = "fail-call",
        DelayCall = "delay-call",
        NoSpace = "no-space",
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClientFault {
    /// Ends the leases of the keys below a prefix, or all leases.
    ExpireLeases(Option<String>),
    ExpireLease(i64),
    DropKeepAlives(Duration),
    /// Stalls the open watch streams for a time.
    Watches(Duration, WatchEnd),
    /// Hits one matching call, or all matching calls for a time.
    Calls(Effect, Filter, Option<Duration>),
    NoSpace(Duration),
}

/// How a stall of watch streams ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WatchEnd {
    Resume,
    Reset,
    CompactAndReset,
    CompactAndCancel,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    LoseReply,
    Fail(CallError),
    Delay(Duration),
}

impl ClientFaultKind {
    pub fn of(word: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name() == word)
    }
}

impl ClientFault {
    /// Parses everything that follows the name of the step.
    pub fn parse(kind: ClientFaultKind, trigger: &Trigger, line: &mut Cursor<'_>) -> Parsed<Self> {
        use ClientFaultKind as Kind;
        Ok(match kind {
            Kind::ExpireLease if line.take("id") => Self::ExpireLease(line.signed(u64::MAX)?),
            Kind::ExpireLease => Self::ExpireLeases(prefix(line)?),
            Kind::DropKeepAlives => Self::DropKeepAlives(line.lasting()?),
            Kind::StallWatches => Self::Watches(line.lasting()?, WatchEnd::Resume),
            Kind::ResetWatches => Self::Watches(lag(line)?, WatchEnd::Reset),
            Kind::CompactPastWatches => Self::Watches(lag(line)?, WatchEnd::CompactAndReset),
            Kind::CancelWatches => Self::Watches(lag(line)?, WatchEnd::CompactAndCancel),
            Kind::LoseReply => calls(Effect::LoseReply, trigger, line)?,
            Kind::FailCall => {
                line.expect("with")?;
                let error = line.one_of("an error", CallError::ALL, CallError::name)?;
                calls(Effect::Fail(error), trigger, line)?
            }
            Kind::DelayCall => {
                line.expect("by")?;
                calls(Effect::Delay(line.duration()?), trigger, line)?
            }
            Kind::NoSpace => Self::NoSpace(line.lasting()?),
        })
    }
}

fn lag(line: &mut Cursor<'_>) -> Parsed<Duration> {
    if line.take("lagging") { line.duration() } else { Ok(Duration::ZERO) }
}

fn calls(effect: Effect, trigger: &Trigger, line: &mut Cursor<'_>) -> Parsed<ClientFault> {
    let filter = match (line.take("only"), trigger) {
        (true, _) => Filter::parse(line)?,
        (false, Trigger::On(_, filter)) => filter.clone(),
        (false, _) => Filter { kind: CallKind::Any, prefix: None },
    };
    match (filter.kind, effect) {
        (CallKind::Watch, _) => {
            line.error("a watch is a stream: use `stall-watches` or `reset-watches`")
        }
        (CallKind::KeepAlive, _) => line.error("keep-alives are a stream: use `drop-keep-alives`"),
        (CallKind::Read, Effect::LoseReply) => {
            line.error("a read changes nothing: use `fail-call with timeout`")
        }
        _ => {
            let lasting = line.take("for").then(|| line.duration()).transpose()?;
            Ok(ClientFault::Calls(effect, filter, lasting))
        }
    }
}
