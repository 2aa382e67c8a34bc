//! Reads the words of one line from left to right.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::error::{ParseError, Parsed, suggestion};
use crate::span::Span;

/// The default limit of durations. A longer simulation would not be useful, because its whole history is kept in
/// memory until the end.
const SPAN_MAX: Duration = Duration::from_secs(3_600);

/// The minimum time between two changes of a repeated fault. With an interval of 0, simulated time would not advance,
/// and the fault would never end.
const TURN_MIN: Duration = Duration::from_millis(1);

/// In bytes per second. With less, sending the data in a connection's buffers would take longer than a run. More would
/// not change a run.
const BANDWIDTH: RangeInclusive<u64> = 1_000..=1_000_000_000;

/// The words of a line that have not been read yet.
#[derive(Debug)]
pub struct Cursor<'a> {
    line: usize,
    words: std::iter::Peekable<std::vec::IntoIter<&'a str>>,
    /// The optional words that could have come next. An error suggests the most similar one.
    offered: Vec<String>,
    span_max: Duration,
}

impl<'a> Cursor<'a> {
    /// Splits a line at spaces and braces. A comment ends the line.
    pub fn new(line: usize, text: &'a str) -> Self {
        let text = text.split_once('#').map_or(text, |(before, _)| before);
        let words: Vec<&str> = text.split_whitespace().flat_map(split_braces).collect();
        Self { line, words: words.into_iter().peekable(), offered: Vec::new(), span_max: SPAN_MAX }
    }

    #[must_use]
    pub fn with_span_max(self, span_max: Duration) -> Self {
        Self { span_max, ..self }
    }

    pub fn error<T>(&self, reason: impl Into<String>) -> Result<T, ParseError> {
        Err(ParseError { line: self.line, reason: reason.into() })
    }

    pub fn peek(&mut self) -> Option<&'a str> {
        self.words.peek().copied()
    }

    /// How many of the next words are integers.
    pub fn numbers_ahead(&self) -> usize {
        self.words.clone().take_while(|word| word.parse::<i64>().is_ok()).count()
    }

    pub fn word(&mut self, wanted: &str) -> Result<&'a str, ParseError> {
        match self.words.next() {
            Some(word) => {
                self.offered.clear();
                Ok(word)
            }
            None => self.error(format!("expected {wanted} at the end of the line")),
        }
    }

    /// Reads the next word, which must be `wanted`.
    pub fn expect(&mut self, wanted: &str) -> Result<(), ParseError> {
        let meant = self.suggestion();
        match self.word(&format!("`{wanted}`"))? {
            word if word == wanted => Ok(()),
            word => self.error(format!("expected `{wanted}`, found `{word}`{meant}")),
        }
    }

    /// Reads the name of one of `choices`.
    pub fn one_of<T: Copy>(
        &mut self,
        wanted: &str,
        choices: &[T],
        name: fn(T) -> &'static str,
    ) -> Result<T, ParseError> {
        let word = self.word(wanted)?;
        if let Some(choice) = choices.iter().find(|choice| name(**choice) == word) {
            return Ok(*choice);
        }
        let names: Vec<&str> = choices.iter().copied().map(name).collect();
        let meant = suggestion(word, names.iter().copied());
        self.error(format!("`{word}` is none of {}{meant}", names.join(", ")))
    }

    /// Reads the next word if it is `wanted`, and returns whether it was.
    pub fn take(&mut self, wanted: &str) -> bool {
        let is_taken = self.words.next_if(|word| *word == wanted).is_some();
        match is_taken {
            true => self.offered.clear(),
            false => self.offered.push(wanted.to_owned()),
        }
        is_taken
    }

    /// A "did you mean" suffix, if the next word is similar to one that [`Self::take`] has just looked for.
    pub fn suggestion(&mut self) -> String {
        let word = self.peek().unwrap_or_default();
        suggestion(word, self.offered.iter().map(String::as_str))
    }

    pub fn end(&mut self) -> Result<(), ParseError> {
        let meant = self.suggestion();
        match self.words.next() {
            None => Ok(()),
            Some(word) => self.error(format!("unexpected `{word}`{meant}")),
        }
    }

    pub fn number(&mut self) -> Result<u64, ParseError> {
        let word = self.word("a number")?;
        word.parse().or_else(|_| self.error(format!("`{word}` is not a number")))
    }

    pub fn count(&mut self, allowed: RangeInclusive<u64>) -> Result<usize, ParseError> {
        let number = self.number()?;
        if !allowed.contains(&number) {
            let (least, most) = allowed.into_inner();
            return self.error(format!("{number} is not between {least} and {most}"));
        }
        usize::try_from(number).or_else(|_| self.error(format!("{number} is too large")))
    }

    pub fn small(&mut self, allowed: RangeInclusive<u64>) -> Result<u32, ParseError> {
        let count = self.count(allowed)?;
        u32::try_from(count).or_else(|_| self.error(format!("{count} is too large")))
    }

    /// Reads a number from `-limit` to `limit`.
    pub fn signed(&mut self, limit: u64) -> Result<i64, ParseError> {
        let word = self.word("a number")?;
        match word.parse::<i64>() {
            Ok(number) if number.unsigned_abs() <= limit => Ok(number),
            Ok(number) => self.error(format!("{number} is not between -{limit} and {limit}")),
            Err(_) => self.error(format!("`{word}` is not a number")),
        }
    }

    /// Reads a bandwidth, such as `5000 bytes per second`.
    pub fn bandwidth(&mut self) -> Result<u64, ParseError> {
        let bytes = self.count(BANDWIDTH)? as u64;
        ["bytes", "per", "second"].into_iter().try_for_each(|word| self.expect(word))?;
        Ok(bytes)
    }

    /// The line number in the script.
    pub fn number_in_text(&self) -> usize {
        self.line
    }

    pub fn duration(&mut self) -> Result<Duration, ParseError> {
        self.span(Duration::ZERO)
    }

    /// Reads a duration of at least `least`.
    pub fn span(&mut self, least: Duration) -> Result<Duration, ParseError> {
        let word = self.word("a duration")?;
        let duration = self.as_duration(word)?;
        if duration < least {
            return self.error(format!("{} is less than {}", Span(duration), Span(least)));
        }
        Ok(duration)
    }

    /// Reads a duration in the form `for 2s`.
    pub fn lasting(&mut self) -> Result<Duration, ParseError> {
        self.expect("for")?;
        self.duration()
    }

    /// Reads an interval, such as `every 300ms`.
    pub fn every(&mut self) -> Result<Duration, ParseError> {
        self.expect("every")?;
        self.span(TURN_MIN)
    }

    /// Reads a time such as `2s`, or a range such as `2s..3s`.
    pub fn moment(&mut self) -> Result<RangeInclusive<Duration>, ParseError> {
        self.range(Self::as_duration)
    }

    /// Like [`Self::moment`], but also accepts microseconds, such as `100us`.
    pub fn fine_range(&mut self) -> Result<RangeInclusive<Duration>, ParseError> {
        self.range(Self::as_fine_duration)
    }

    fn range(
        &mut self,
        parse: fn(&Self, &str) -> Parsed<Duration>,
    ) -> Parsed<RangeInclusive<Duration>> {
        let word = self.word("a time")?;
        let (from, to) = word.split_once("..").unwrap_or((word, word));
        let (from, to) = (parse(self, from)?, parse(self, to)?);
        if to < from {
            return self.error(format!("`{word}` ends before it begins"));
        }
        Ok(from..=to)
    }

    fn as_fine_duration(&self, word: &str) -> Result<Duration, ParseError> {
        Span::parse(unsigned(word), &["us"]).map_or_else(|| self.as_duration(word), Ok)
    }

    fn as_duration(&self, word: &str) -> Result<Duration, ParseError> {
        if let Some(duration) = Span::parse(unsigned(word), &["ms", "s", "m"]) {
            if duration > self.span_max {
                return self.error(format!("`{word}` is more than {}", Span(self.span_max)));
            }
            return Ok(duration);
        }
        match with_short_unit(word) {
            Some(meant) => {
                self.error(format!("`{word}` is not a duration; did you mean `{meant}`?"))
            }
            None => self.error(format!("`{word}` is not a duration such as 300ms, 2s or 1m")),
        }
    }
}

fn unsigned(word: &str) -> &str {
    word.strip_prefix('+').unwrap_or(word)
}

fn with_short_unit(word: &str) -> Option<String> {
    let (number, unit) = word.split_at(word.find(char::is_alphabetic)?);
    let unit = unit.to_lowercase();
    let units = [("ms", "ms"), ("milli", "ms"), ("m", "m"), ("s", "s")];
    let (_, short) = units.into_iter().find(|(start, _)| unit.starts_with(start))?;
    Some(format!("{}{short}", number.parse::<u32>().ok()?))
}

fn split_braces(word: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut rest = word;
    while let Some(at) = rest.find(['{', '}']) {
        if at > 0 {
            parts.push(&rest[..at]);
        }
        parts.push(&rest[at..=at]);
        rest = &rest[at + 1..];
    }
    if !rest.is_empty() {
        parts.push(rest);
    }
    parts
}
