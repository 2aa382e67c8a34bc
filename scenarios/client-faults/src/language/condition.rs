//! Conditions on the keys of a cluster.

use std::fmt::{self, Display, Formatter};

use scenario_language::{Cursor, Parsed, named};

use crate::key_range::shown;
use crate::monitor::Keys;

named! {
    pub enum Comparison {
        Equal = "=",
        AtLeast = ">=",
        AtMost = "<=",
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    Exists(String),
    IsMissing(String),
    HasValue(String, String),
    /// The number of keys below a prefix.
    Count(String, Comparison, u64),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Promise {
    /// The condition becomes true, and then holds at every revision.
    Always(Condition),
    /// The condition holds after the faults.
    Eventually(Condition),
}

impl Promise {
    /// Returns `None` if the line is no promise.
    pub fn parse(line: &mut Cursor<'_>) -> Parsed<Option<Self>> {
        if line.take("always") {
            return Ok(Some(Self::Always(Condition::parse(line)?)));
        }
        line.take("eventually").then(|| Condition::parse(line).map(Self::Eventually)).transpose()
    }
}

impl Condition {
    pub fn parse(line: &mut Cursor<'_>) -> Parsed<Self> {
        let subject = line.one_of("`key` or `count`", &["key", "count"], |word| word)?;
        let key = line.word("a key")?.to_owned();
        if subject == "count" {
            let comparison = line.one_of("a comparison", Comparison::ALL, Comparison::name)?;
            return Ok(Self::Count(key, comparison, line.number()?));
        }
        let tests = ["exists", "is-missing", "="];
        Ok(match line.one_of("`exists`, `is-missing` or `=`", &tests, |word| word)? {
            "exists" => Self::Exists(key),
            "is-missing" => Self::IsMissing(key),
            _ => Self::HasValue(key, line.word("a value")?.to_owned()),
        })
    }

    /// No key outside this prefix affects the condition.
    pub(crate) fn prefix(&self) -> &[u8] {
        let (Self::Exists(key)
        | Self::IsMissing(key)
        | Self::HasValue(key, _)
        | Self::Count(key, ..)) = self;
        key.as_bytes()
    }

    /// The error describes the actual state.
    pub(crate) fn check(&self, keys: &Keys) -> Result<(), String> {
        let value = keys.get(self.prefix()).map(|it| &it.value);
        let below = || keys.below(self.prefix());
        let holds = match self {
            Self::Exists(_) => value.is_some(),
            Self::IsMissing(_) => value.is_none(),
            Self::HasValue(_, wanted) => value.is_some_and(|it| it == wanted),
            Self::Count(_, comparison, wanted) => {
                let count = below().zip(0..=*wanted).count() as u64;
                match comparison {
                    Comparison::Equal => count == *wanted,
                    Comparison::AtLeast => count >= *wanted,
                    Comparison::AtMost => count <= *wanted,
                }
            }
        };
        holds.then_some(()).ok_or_else(|| match (self, value) {
            (Self::Count(..), _) => format!("the count is {}", below().count()),
            (_, Some(value)) => format!("the value is \"{}\"", shown(value)),
            (_, None) => "the key is missing".to_owned(),
        })
    }
}

impl Display for Condition {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exists(key) => write!(out, "key {key} exists"),
            Self::IsMissing(key) => write!(out, "key {key} is-missing"),
            Self::HasValue(key, value) => write!(out, "key {key} = {value}"),
            Self::Count(prefix, how, count) => write!(out, "count {prefix} {} {count}", how.name()),
        }
    }
}
