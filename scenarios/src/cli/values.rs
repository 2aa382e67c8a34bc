//! Parses seed ranges, run names and times on the command line.

use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use scenario_language::Span;

use crate::swarm;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum ValueError {
    #[error("a range of seeds is written A..B, such as 0..20")]
    Range,
    #[error("the range is empty: B must be greater than A")]
    EmptyRange,
    #[error("there are more than a hundred million seeds in it")]
    LongRange,
    #[error("write a run as NAME:SEED, such as swarm:7; a bare number is a seed of `swarm`")]
    RunName,
    #[error("write the time in seconds, such as 12.345s")]
    Moment,
    #[error("write a positive duration, such as 120s, 10m or 8h")]
    TimeLimit,
}

const SEEDS_MAX: u64 = 100_000_000;

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Parses `A..B`; `B` is excluded.
pub(super) fn seed_range(text: &str) -> Result<Range<u64>, ValueError> {
    let (from, to) = text.split_once("..").ok_or(ValueError::Range)?;
    let number = |digits: &str| digits.parse::<u64>().ok().filter(|_| is_number(digits));
    let (from, to) = number(from).zip(number(to)).ok_or(ValueError::Range)?;
    if from >= to {
        return Err(ValueError::EmptyRange);
    }
    if to - from > SEEDS_MAX {
        return Err(ValueError::LongRange);
    }
    Ok(from..to)
}

/// Identifies a run. The forms are `NAME:SEED`, `NAME` (seed 0), and `SEED` (the random scenario `swarm`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RunName {
    pub(super) scenario: String,
    pub(super) seed: u64,
}

impl FromStr for RunName {
    type Err = ValueError;

    fn from_str(text: &str) -> Result<Self, ValueError> {
        let (scenario, seed) = match text.rsplit_once(':') {
            Some(both) => both,
            None if is_number(text) => (swarm::NAME, text),
            None => (text, "0"),
        };
        match seed.parse() {
            Ok(seed) if seed < u64::MAX && !scenario.is_empty() => {
                Ok(Self { scenario: scenario.to_owned(), seed })
            }
            _ => Err(ValueError::RunName),
        }
    }
}

/// Splits `NAME:SEED` into the name and that one seed. Any other text is a name, and gets the seeds `otherwise`.
pub(super) fn name_and_seeds(text: &str, otherwise: &Range<u64>) -> (String, Range<u64>) {
    match text.parse::<RunName>() {
        Ok(RunName { scenario, seed }) if scenario != text => (scenario, seed..seed + 1),
        _ => (text.to_owned(), otherwise.clone()),
    }
}

/// Parses a simulated time since the start of a script, such as 12.345s.
pub(super) fn moment(text: &str) -> Result<Duration, ValueError> {
    let digits = text.strip_suffix('s').ok_or(ValueError::Moment)?;
    let (whole, part) = digits.split_once('.').unwrap_or((digits, "0"));
    let seconds = Span::parse(&format!("{whole}s"), &["s"]);
    let nanos = Span::parse(&format!("{part:0<9}ns"), &["ns"]);
    match seconds.zip(nanos) {
        Some((seconds, nanos)) if (1..=9).contains(&part.len()) => Ok(seconds + nanos),
        _ => Err(ValueError::Moment),
    }
}

/// Parses a time limit, such as 120s, 10m or 8h.
pub(super) fn time_limit(text: &str) -> Result<Duration, ValueError> {
    Span::parse(text, &["s", "m", "h"]).filter(|time| !time.is_zero()).ok_or(ValueError::TimeLimit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_exact_to_the_nanosecond() {
        let nanos = |text: &str| moment(text).map(|moment| moment.as_nanos());
        assert_eq!(nanos("12.345s"), Ok(12_345_000_000));
        assert_eq!(nanos("0.000000001s"), Ok(1));
        assert_eq!(nanos("7s"), Ok(7_000_000_000));
        for text in ["", "s", "7", "7m", ".5s", "5.s", "-1s", "1e3s", "0.0000000001s", "1.2.3s"] {
            assert_eq!(nanos(text), Err(ValueError::Moment), "{text}");
        }
    }

    #[test]
    fn a_run_is_a_name_and_a_seed() {
        let run = |text: &str| text.parse::<RunName>().map(|run| (run.scenario, run.seed));
        assert_eq!(run("swarm:7"), Ok(("swarm".to_owned(), 7)));
        assert_eq!(run("kill-leader"), Ok(("kill-leader".to_owned(), 0)));
        assert_eq!(run("7"), Ok(("swarm".to_owned(), 7)));
        assert_eq!(run("a:b/c.txt:3"), Ok(("a:b/c.txt".to_owned(), 3)));
        for text in ["", ":", ":7", "swarm:", "swarm:x", "swarm:-1", "99999999999999999999"] {
            assert_eq!(run(text), Err(ValueError::RunName), "{text}");
        }
    }

    #[test]
    fn a_budget_has_a_unit() {
        for (text, seconds) in [("1s", 1), ("120s", 120), ("10m", 600), ("8h", 28_800)] {
            assert_eq!(time_limit(text), Ok(Duration::from_secs(seconds)), "{text}");
        }
        for text in ["", "5", "s", "0s", "-1s", "+1s", "1.5s", "1d", "1 s", "99999999999s"] {
            assert_eq!(time_limit(text), Err(ValueError::TimeLimit), "{text}");
        }
    }

    #[test]
    fn seeds_are_a_range_without_its_end() {
        assert_eq!(seed_range("3..5"), Ok(3..5));
        for (text, error) in [
            ("", ValueError::Range),
            ("5", ValueError::Range),
            ("1..", ValueError::Range),
            ("..5", ValueError::Range),
            ("a..b", ValueError::Range),
            ("+1..5", ValueError::Range),
            ("1..=5", ValueError::Range),
            ("1..99999999999999999999", ValueError::Range),
            ("5..5", ValueError::EmptyRange),
            ("6..5", ValueError::EmptyRange),
            ("0..18446744073709551615", ValueError::LongRange),
        ] {
            assert_eq!(seed_range(text), Err(error), "{text}");
        }
    }
}
