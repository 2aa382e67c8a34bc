//! When a step happens: at a time, or at a call of a client.

use std::time::Duration;

use scenario_language::{Cursor, Parsed, named};
use sim_random::dice::Dice;

use crate::call::Call;

const ORDINALS: [&str; 5] = ["first", "second", "third", "fourth", "fifth"];

named! {
    pub enum CallKind {
        Any = "call",
        Read = "read",
        Write = "write",
        Put = "put",
        Delete = "delete",
        Txn = "txn",
        Grant = "grant",
        Revoke = "revoke",
        KeepAlive = "keep-alive",
        Watch = "watch",
        Lock = "lock",
        Login = "login",
    }
}

/// Selects calls, as in `put below /services/`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Filter {
    pub kind: CallKind,
    pub prefix: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Trigger {
    At(Duration),
    /// Before the cluster receives the matching call with this number, counted from 1.
    On(u32, Filter),
    /// After the cluster has answered that call, and before the client receives the answer.
    After(u32, Filter),
}

impl Trigger {
    /// A time that has passed fires at once.
    pub const NOW: Self = Self::At(Duration::ZERO);

    /// Returns `None` if the line does not begin with a trigger. `dice` chooses the moment in a range.
    pub fn parse(line: &mut Cursor<'_>, dice: &mut Dice) -> Parsed<Option<Self>> {
        Ok(Some(if line.take("at") {
            let (from, to) = line.moment()?.into_inner();
            Self::At(from + dice.millis(0..=(to - from).as_millis() as u64))
        } else if line.take("on") {
            Self::On(parse_ordinal(line)?, Filter::parse(line)?)
        } else if line.take("after") {
            Self::After(parse_ordinal(line)?, Filter::parse(line)?)
        } else {
            return Ok(None);
        }))
    }
}

/// The word for a call's number in a trigger.
pub fn ordinal(number: u64) -> String {
    let ending = match (number % 10, number % 100) {
        (_, 11..=13) | (0 | 4.., _) => "th",
        (1, _) => "st",
        (2, _) => "nd",
        (3, _) => "rd",
    };
    format!("{number}{ending}")
}

fn parse_ordinal(line: &mut Cursor<'_>) -> Parsed<u32> {
    let word = line.word("`first`, `second` or a number such as `12th`")?;
    let spelled = (1..).zip(ORDINALS).find(|(_, it)| *it == word).map(|(number, _)| number);
    let digits = ["st", "nd", "rd", "th"].into_iter().find_map(|end| word.strip_suffix(end));
    match spelled.or_else(|| digits?.parse().ok()) {
        Some(number @ 1..) => Ok(number),
        _ => line.error(format!(
            "expected `first`, `second` or a number such as `12th`, found `{word}`"
        )),
    }
}

pub(super) fn prefix(line: &mut Cursor<'_>) -> Parsed<Option<String>> {
    line.take("below").then(|| line.word("a prefix").map(str::to_owned)).transpose()
}

impl Filter {
    pub(super) fn parse(line: &mut Cursor<'_>) -> Parsed<Self> {
        let kind = line.one_of("a kind of call", CallKind::ALL, CallKind::name)?;
        let prefix = prefix(line)?;
        if prefix.is_some()
            && matches!(
                kind,
                CallKind::Login | CallKind::Grant | CallKind::Revoke | CallKind::KeepAlive
            )
        {
            return line.error(format!("a {} names no key, so remove `below`", kind.name()));
        }
        Ok(Self { kind, prefix })
    }

    pub(crate) fn matches(&self, call: &Call) -> bool {
        let prefix = self.prefix.as_deref().unwrap_or_default().as_bytes();
        let is_of_kind = match self.kind {
            CallKind::Put => return call.puts().any(|put| put.key.starts_with(prefix)),
            CallKind::Delete => return call.deletes().any(|range| range.touches(prefix)),
            CallKind::Any => true,
            CallKind::Read => call.is_read(),
            CallKind::Write => call.is_write(),
            CallKind::Txn => matches!(call, Call::Txn(_)),
            CallKind::Login => matches!(call, Call::Login),
            CallKind::Grant => matches!(call, Call::Grant),
            CallKind::Revoke => matches!(call, Call::Revoke(_)),
            CallKind::KeepAlive => matches!(call, Call::KeepAlive(_)),
            CallKind::Watch => matches!(call, Call::Watch(_)),
            CallKind::Lock => matches!(call, Call::Lock { .. }),
        };
        is_of_kind && (prefix.is_empty() || call.ranges().iter().any(|it| it.touches(prefix)))
    }
}
