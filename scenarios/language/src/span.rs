//! Parses and formats durations.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

/// Prints a duration in the format of scripts. Times of steps are whole milliseconds.
pub struct Span(pub Duration);

const NANOS_PER_UNIT: [(&str, u64); 6] = [
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
];

impl Span {
    /// Parses digits that are followed by one of `units`, such as `300ms`.
    pub fn parse(text: &str, units: &[&str]) -> Option<Duration> {
        let (digits, unit) = text.split_at(text.find(|letter: char| !letter.is_ascii_digit())?);
        let (_, nanos) =
            NANOS_PER_UNIT.iter().find(|(name, _)| *name == unit && units.contains(name))?;
        Duration::from_nanos(*nanos).checked_mul(digits.parse().ok()?)
    }
}

impl Display for Span {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let millis = self.0.as_millis();
        if !self.0.as_micros().is_multiple_of(1_000) {
            write!(out, "{}us", self.0.as_micros())
        } else if millis.is_multiple_of(1_000) {
            write!(out, "{}s", millis / 1_000)
        } else {
            write!(out, "{millis}ms")
        }
    }
}
