//! Draws the steps of a script from a seed.

use std::ops::Range;
use std::time::Duration;

use scenario_language::Span;
use sim_random::dice::Dice;

use crate::{CallError, ClientFaultKind};

/// The faults that make the calls of a recovering program fail.
pub const OBSTACLES: &[ClientFaultKind] = &[ClientFaultKind::FailCall, ClientFaultKind::LoseReply];

/// Parses a seed such as `7`, or a range such as `0..50`.
pub fn seeds(text: &str) -> Option<Range<u64>> {
    let number = |text: &str| text.trim().parse::<u64>().ok();
    match text.split_once("..") {
        Some((start, end)) => Some(number(start)?..number(end)?),
        None => Some(number(text)?..number(text)?.checked_add(1)?),
    }
}

/// Draws steps whose faults are of the given kinds. `fault` returns the text of a fault that lasts about the given
/// time.
///
/// The first steps wait for early calls, so that a short test meets them. Later steps often come in pairs, because
/// many bugs need a second fault during the recovery from the first. That fault is often one of the `obstacles`.
pub fn steps<K: Copy>(
    dice: &mut Dice,
    kinds: &[K],
    obstacles: &[K],
    duration: Duration,
    fault: impl Fn(K, &mut Dice, Span) -> String,
) -> Vec<String> {
    if kinds.is_empty() {
        return Vec::new();
    }
    let millis = duration.as_millis() as u64;
    let draw = |dice: &mut Dice, kinds: &[K]| {
        let longest = millis * dice.pick(&[1, 3, 6]) / 10;
        let lasting = Span(dice.millis(longest / 2..=longest));
        fault(*dice.pick(kinds), dice, lasting)
    };
    let mut steps = Vec::new();
    for _ in 0..dice.between(1..=3) {
        let event = *dice.pick(&[
            "on first write",
            "on second write",
            "on first put",
            "on third call",
            "after first put",
            "after second put",
            "after first watch",
            "after first keep-alive",
            "after first call",
            "after fifth call",
        ]);
        steps.push(format!("{event} {}", draw(dice, kinds)));
    }
    let count = dice.between(2..=5);
    let mut moments: Vec<_> = (0..count).map(|_| dice.millis(0..=millis * 4 / 5)).collect();
    moments.sort();
    for at in moments {
        let second = *dice.pick(&[&[], kinds, obstacles, obstacles]);
        for kinds in [second, kinds].into_iter().filter(|kinds| !kinds.is_empty()) {
            steps.push(format!("at {} {}", Span(at), draw(dice, kinds)));
        }
    }
    steps
}

pub fn client_fault(kind: ClientFaultKind, dice: &mut Dice, lasting: Span) -> String {
    use ClientFaultKind as Kind;
    let name = kind.name();
    let sometimes_lasting =
        if dice.percent(75) { format!(" for {lasting}") } else { String::new() };
    match kind {
        Kind::ExpireLease => name.to_owned(),
        Kind::DropKeepAlives | Kind::StallWatches | Kind::NoSpace => {
            format!("{name} for {lasting}")
        }
        Kind::ResetWatches | Kind::CompactPastWatches | Kind::CancelWatches => {
            format!("{name} lagging {}", Span(dice.millis(0..=lasting.0.as_millis() as u64 / 2)))
        }
        Kind::LoseReply => format!("{name}{sometimes_lasting}"),
        Kind::DelayCall => format!("{name} by {lasting}"),
        Kind::FailCall => {
            // A program may rightly give up after the other errors.
            let error = dice.pick(&[
                CallError::Timeout,
                CallError::LeaderFailed,
                CallError::ConnectionLost,
                CallError::Stopped,
                CallError::TooManyRequests,
                CallError::ProposalDropped,
                CallError::NoLeader,
                CallError::LeaderChanged,
            ]);
            format!("{name} with {}{sometimes_lasting}", error.name())
        }
    }
}
