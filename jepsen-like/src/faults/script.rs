//! Reads and prints schedules as text.

use std::fmt::{self, Display, Formatter};
use std::str::FromStr;
use std::time::Duration;

use super::{Fault, Step};

/// Upper limit for any start time or duration in a script.
const SPAN_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);

/// Faults sorted by time.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Schedule {
    pub(crate) steps: Vec<Step>,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {reason}")]
pub(crate) struct ScriptError {
    /// The line number, starting at 1.
    pub(crate) line: usize,
    pub(crate) reason: String,
}

impl Schedule {
    /// The highest member number that a fault names; 0 if no fault names a member.
    pub(crate) fn highest_member(&self) -> usize {
        let members = self.steps.iter().map(|step| match &step.fault {
            Fault::Kill(member)
            | Fault::Terminate(member)
            | Fault::Pause(member)
            | Fault::Isolate(member)
            | Fault::SlowDisk(member, _)
            | Fault::FailingDisk(member, _)
            | Fault::FullDisk(member, _)
            | Fault::StepClock(member, _) => *member,
            Fault::Cut(one, other) | Fault::OneWay(one, other) => *one.max(other),
            Fault::KillAll | Fault::Delay { .. } | Fault::Lose(_) => 0,
        });
        members.max().unwrap_or(0)
    }

    pub(crate) fn steps_clocks(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.fault, Fault::StepClock(..)))
    }
}

impl Display for Schedule {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        self.steps.iter().try_for_each(|step| writeln!(out, "{step}"))
    }
}

impl FromStr for Schedule {
    type Err = ScriptError;

    fn from_str(text: &str) -> Result<Self, ScriptError> {
        let mut steps = Vec::new();
        for (line, text) in (1..).zip(text.lines()) {
            let text = text.split_once('#').map_or(text, |(before, _)| before);
            let words: Vec<&str> = text.split_whitespace().collect();
            if !words.is_empty() {
                steps.push(step(&words).map_err(|reason| ScriptError { line, reason })?);
            }
        }
        steps.sort_by_key(|step: &Step| step.at);
        Ok(Self { steps })
    }
}

fn step(words: &[&str]) -> Result<Step, String> {
    let form = "a step is written `at TIME FAULT for TIME`, such as `at 12s kill 2 for 3s`";
    let ["at", at, kind, arguments @ .., "for", lasting] = words else {
        return Err(form.to_owned());
    };
    Ok(Step { at: span(at)?, fault: fault(kind, arguments)?, lasting: span(lasting)? })
}

fn fault(kind: &str, arguments: &[&str]) -> Result<Fault, String> {
    Ok(match (kind, arguments) {
        ("kill", [member]) => Fault::Kill(number(member)?),
        ("kill-all", []) => Fault::KillAll,
        ("terminate", [member]) => Fault::Terminate(number(member)?),
        ("pause", [member]) => Fault::Pause(number(member)?),
        ("isolate", [member]) => Fault::Isolate(number(member)?),
        ("cut", [one, "-", other]) => Fault::Cut(number(one)?, number(other)?),
        ("one-way", [from, "-", to]) => Fault::OneWay(number(from)?, number(to)?),
        ("delay", ["by", range]) => {
            let (least, most) = range.split_once("..").unwrap_or((range, range));
            let (least, most) = (span(least)?, span(most)?);
            if least > most {
                return Err(format!("{range} ends before it begins"));
            }
            Fault::Delay { least, most }
        }
        ("lose", [percent, "percent"]) => match percent.parse() {
            Ok(percent @ 0..=100) => Fault::Lose(percent),
            _ => return Err(format!("`{percent}` is not a number from 0 to 100")),
        },
        ("slow-disk", [member, "by", by]) => Fault::SlowDisk(number(member)?, span(by)?),
        ("failing-disk", [member, "after", calls]) => {
            Fault::FailingDisk(number(member)?, count(calls)?)
        }
        ("full-disk", [member, "after", calls]) => Fault::FullDisk(number(member)?, count(calls)?),
        ("step-clock", [member, "by", by]) => Fault::StepClock(number(member)?, offset(by)?),
        _ => return Err(format!("`{kind} {}` is not a fault; {FAULTS}", arguments.join(" "))),
    })
}

const FAULTS: &str = "faults are `kill 1`, `kill-all`, `terminate 1`, `pause 1`, `isolate 1`, `cut 1 - 2`, \
    `one-way 1 - 2`, `delay by 50ms..250ms`, `lose 20 percent`, `slow-disk 1 by 200ms`, `failing-disk 1 after 50`, \
    `full-disk 1 after 50`, `step-clock 1 by -90s`";

fn count(word: &str) -> Result<u32, String> {
    word.parse().map_err(|_| format!("`{word}` is not a number"))
}

fn number(word: &str) -> Result<usize, String> {
    match word.parse() {
        Ok(number @ 1..) => Ok(number),
        _ => Err(format!("`{word}` is not the number of a member")),
    }
}

/// Parses the size of a clock step in seconds, such as `-90s`.
fn offset(word: &str) -> Result<i64, String> {
    match word.strip_suffix('s').and_then(|digits| digits.parse::<i64>().ok()) {
        Some(seconds) if seconds.unsigned_abs() <= SPAN_MAX.as_secs() => Ok(seconds),
        Some(_) => Err(format!("{word} is longer than a week")),
        None => Err(format!("`{word}` is not a number of seconds such as 90s or -90s")),
    }
}

/// Parses a time such as `3s` or `250ms`.
fn span(word: &str) -> Result<Duration, String> {
    let (digits, unit) = match word.strip_suffix("ms") {
        Some(digits) => (digits, 1),
        None => (word.strip_suffix('s').unwrap_or_default(), 1_000),
    };
    let span = digits.parse::<u64>().ok().and_then(|count| count.checked_mul(unit));
    match span.map(Duration::from_millis) {
        Some(span) if span <= SPAN_MAX => Ok(span),
        Some(_) => Err(format!("{word} is longer than a week")),
        None => Err(format!("`{word}` is not a time such as 3s or 250ms")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCRIPT: &str = "\
at 1s kill 2 for 3s
at 2500ms kill-all for 100ms
at 3s terminate 1 for 1s
at 4s pause 3 for 2s
at 5s isolate 1 for 2s
at 6s cut 1 - 2 for 2s
at 7s one-way 3 - 1 for 2s
at 8s delay by 50ms..250ms for 4s
at 9s lose 20 percent for 4s
at 10s slow-disk 2 by 200ms for 9s
at 11s failing-disk 2 after 50 for 9s
at 12s full-disk 3 after 9 for 9s
at 13s step-clock 1 by -90s for 2s
";

    #[test]
    fn a_script_round_trips() {
        let schedule: Schedule = SCRIPT.parse().expect("the script is valid");
        assert_eq!(schedule.to_string(), SCRIPT);
        assert_eq!((schedule.steps.len(), schedule.highest_member()), (13, 3));
    }

    #[test]
    fn the_schedule_of_kills_is_valid() {
        let schedule: Schedule =
            include_str!("../../schedules/kills.txt").parse().expect("the script is valid");
        assert!(schedule.steps.iter().all(|step| step.fault == Fault::Kill(1)));
        assert_eq!(schedule.steps.len(), 40);
    }

    #[test]
    fn errors_name_the_line_and_the_word() {
        let problem =
            |text: &str| text.parse::<Schedule>().expect_err("the script is invalid").to_string();
        assert!(problem("\nat 1s kill x for 1s").starts_with("line 2: `x` is not the number"));
        assert!(problem("at 1s explode 1 for 1s").contains("`explode 1` is not a fault"));
        assert!(problem("kill 1").contains("at TIME FAULT for TIME"));
        assert!(problem("at 99999999s kill 1 for 1s").contains("longer than a week"));
        assert!(problem("at 1s step-clock 1 by -700000s for 1s").contains("longer than a week"));
        assert!(problem("at 1s step-clock 1 by 5ms for 1s").contains("not a number of seconds"));
    }
}
