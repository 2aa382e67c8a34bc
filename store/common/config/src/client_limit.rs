//! One entry of `--client-limits`.

use std::fmt;
use std::str::FromStr;

/// Every request is compared with every entry.
const LIMITS_MAX: usize = 1000;
const QUOTES: [char; 2] = ['"', '\''];
/// These count as part of a name only after a backslash.
const SPECIAL: [char; 3] = ['"', '\'', '*'];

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
        Some(("prefix", prefix)) => LimitSubject::Prefix(literal(prefix, true)?),
        Some(("user", user)) => LimitSubject::User(literal(user, false)?),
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

/// Removes enclosing quotes, and the stars that end a prefix. Taken literally, they would match no key.
fn literal(text: &str, is_prefix: bool) -> Result<String, String> {
    let unquoted = QUOTES.iter().find_map(|it| text.strip_prefix(*it)?.strip_suffix(*it));
    let (mut rest, mut name) = (unquoted.unwrap_or(text).chars().peekable(), String::new());
    while let Some(next) = rest.next() {
        match next {
            '\\' => name.push(rest.next_if(|it| SPECIAL.contains(it)).unwrap_or(next)),
            '*' if is_prefix && rest.clone().all(|it| it == '*') => break,
            _ if SPECIAL.contains(&next) => {
                return Err(format!(
                    "a name is no pattern and has no spaces; remove the {next}, or write \\{next} to match it"
                ));
            }
            _ => name.push(next),
        }
    }
    if name.is_empty() {
        Err("the name is empty; give at least one character".to_owned())
    } else {
        Ok(name)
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
        let (kind, name) = match self {
            Self::Prefix(prefix) => ("prefix", prefix),
            Self::User(user) => ("user", user),
        };
        let escape = |name: String, it| name.replace(it, &format!("\\{it}"));
        write!(f, "{kind}={}", SPECIAL.into_iter().fold(name.clone(), escape))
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
    fn every_spelling_of_a_prefix_limits_the_same_keys() {
        for number in 0..625 {
            let letters = [1, 5, 25, 125].map(|it| ['a', '*', '"', '\'', '\\'][number / it % 5]);
            let subject = LimitSubject::Prefix(String::from_iter(letters) + "/");
            let name = subject.to_string().replace("prefix=", "");
            for form in ["N", "N*", "N**", "'N'", "\"N\"", "\"N*\""] {
                let text = format!("prefix={} keys=1", form.replace('N', &name));
                assert_eq!(parse(&text).unwrap().subject, subject, "{text}");
            }
        }
    }

    #[test]
    fn errors_name_the_cause() {
        for (text, expected) in [
            ("keys=1", "begin with"),
            ("prefix= keys=1", "begin with"),
            ("prefix=/*/a keys=1", "no pattern"),
            ("prefix='/a b' keys=1", "no spaces"),
            ("user=* keys=1", "no pattern"),
            ("prefix=* keys=1", "empty"),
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
