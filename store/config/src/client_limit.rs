//! One entry of `--client-limits`.

use std::fmt;
use std::str::FromStr;

/// Every request is compared with every entry.
const LIMITS_MAX: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientLimit {
    pub subject: LimitSubject,
    /// The size of the current keys and values.
    pub bytes: Option<u64>,
    pub keys: Option<u64>,
    /// Requests per second.
    pub rate: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LimitSubject {
    Prefix(String),
    User(String),
}

impl FromStr for ClientLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        parse(text).map_err(|problem| format!("{text:?}: {problem}"))
    }
}

fn parse(text: &str) -> Result<ClientLimit, String> {
    let mut words = text.split_whitespace().map(|word| word.split_once('=').unwrap_or((word, "")));
    let subject = match words.next().filter(|(_, value)| !value.is_empty()) {
        Some(("prefix", prefix)) => LimitSubject::Prefix(prefix.to_owned()),
        Some(("user", user)) => LimitSubject::User(user.to_owned()),
        _ => return Err("begin with prefix=PREFIX or user=NAME".to_owned()),
    };
    let mut limit = ClientLimit { subject, bytes: None, keys: None, rate: None };
    for (name, value) in words {
        let field = match name {
            "bytes" => &mut limit.bytes,
            "keys" => &mut limit.keys,
            "rate" => &mut limit.rate,
            _ => {
                return Err(format!(
                    "{name:?} is not bytes, keys or rate; commas separate entries"
                ));
            }
        };
        let number =
            value.parse().map_err(|_| format!("{name} needs a whole number without a unit"))?;
        if field.replace(number).is_some() {
            return Err(format!("{name} appears twice"));
        }
    }
    match limit.bytes.or(limit.keys).or(limit.rate) {
        Some(_) => Ok(limit),
        None => Err("add bytes=N, keys=N or rate=N after a space".to_owned()),
    }
}

pub(super) fn problem(limits: &[ClientLimit]) -> Option<String> {
    if limits.len() > LIMITS_MAX {
        return Some(format!("--client-limits must have at most {LIMITS_MAX} entries"));
    }
    let is_repeated = |at: &usize| limits[..*at].iter().any(|it| it.subject == limits[*at].subject);
    let subject = &limits[(0..limits.len()).find(is_repeated)?].subject;
    Some(format!("--client-limits has {subject} twice; join the entries"))
}

impl fmt::Display for LimitSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Prefix(prefix) => write!(f, "prefix={prefix}"),
            Self::User(user) => write!(f, "user={user}"),
        }
    }
}

impl fmt::Display for ClientLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.subject.fmt(f)?;
        [("bytes", self.bytes), ("keys", self.keys), ("rate", self.rate)]
            .into_iter()
            .filter_map(|(name, number)| Some((name, number?)))
            .try_for_each(|(name, number)| write!(f, " {name}={number}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_printed_as_it_is_parsed() {
        for text in ["prefix=/a=b/ bytes=9 keys=0 rate=3", "user=ann keys=2 rate=1"] {
            assert_eq!(parse(&text.replace(' ', " \t")).unwrap().to_string(), text);
        }
    }

    #[test]
    fn errors_name_the_cause() {
        for (text, expected) in [
            ("keys=1", "begin with"),
            ("prefix= keys=1", "begin with"),
            ("prefix=/a", "after a space"),
            ("prefix=/a bytes=1GB", "without a unit"),
            ("prefix=/a keys=-1", "whole number"),
            ("prefix=/a keys=1 keys=2", "twice"),
            ("prefix=/a keys=1 prefix=/b", "commas"),
        ] {
            assert!(parse(text).unwrap_err().contains(expected), "{text}");
        }
        let twice = ["prefix=a keys=1", "prefix=a rate=1"].map(|text| parse(text).unwrap());
        assert!(problem(&twice).unwrap().contains("prefix=a twice"));
    }
}
