//! Reads DER, the encoding of certificates and revocation lists.
//!
//! rustls verifies certificates, but does not return their names and times. The input can come from any client, so the
//! reader never panics. It returns `None` for malformed input.

use std::time::Duration;

pub(super) const INTEGER: u8 = 0x02;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OBJECT_ID: u8 = 0x06;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;

/// A cursor over DER input. Holds the bytes that have not been read yet.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    pub(super) fn new(input: &'a [u8]) -> Self {
        Self(input)
    }

    pub(super) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    /// The tag of the next value.
    pub(super) fn peek(self) -> Option<u8> {
        self.0.first().copied()
    }

    /// Returns the tag and the content of the next value.
    pub(super) fn any(&mut self) -> Option<(u8, &'a [u8])> {
        let (&[tag, first], rest) = self.0.split_first_chunk()?;
        let (length, rest) = if first < 0x80 {
            (usize::from(first), rest)
        } else {
            let (bytes, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            if bytes.is_empty() || bytes.len() > 4 {
                return None;
            }
            (bytes.iter().fold(0, |length, byte| length << 8 | usize::from(*byte)), rest)
        };
        let (content, rest) = rest.split_at_checked(length)?;
        self.0 = rest;
        Some((tag, content))
    }

    /// Returns the content of the next value, which must have this tag.
    pub(super) fn value(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.any().filter(|(found, _)| *found == tag).map(|(_, content)| content)
    }

    /// Like [`Reader::value`], for a value that contains other values.
    pub(super) fn inside(&mut self, tag: u8) -> Option<Reader<'a>> {
        self.value(tag).map(Reader)
    }

    /// Skips the next value if it has this tag.
    pub(super) fn skip(&mut self, tag: u8) -> Option<()> {
        if self.peek() == Some(tag) { self.any().map(|_| ()) } else { Some(()) }
    }

    pub(super) fn time(&mut self) -> Option<Time> {
        let (tag, digits) = self.any()?;
        Time::parse(tag, digits)
    }

    pub(super) fn is_time(self) -> bool {
        matches!(self.peek(), Some(UTC_TIME | GENERALIZED_TIME))
    }
}

/// A UTC timestamp from a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Time {
    year: u64,
    month: u64,
    day: u64,
    hour: u64,
    minute: u64,
    second: u64,
}

impl Time {
    fn parse(tag: u8, digits: &[u8]) -> Option<Self> {
        let digits = digits.strip_suffix(b"Z")?;
        let mut pairs = Vec::new();
        for pair in digits.chunks(2) {
            let [tens, ones] = pair else { return None };
            if !tens.is_ascii_digit() || !ones.is_ascii_digit() {
                return None;
            }
            pairs.push(u64::from(tens - b'0') * 10 + u64::from(ones - b'0'));
        }
        let (year, rest) = match (tag, &*pairs) {
            // RFC 5280, 4.1.2.5.1: two digits mean a year from 1950 to 2049.
            (UTC_TIME, [year, rest @ ..]) => (if *year < 50 { 2000 } else { 1900 } + year, rest),
            (GENERALIZED_TIME, [century, year, rest @ ..]) => (century * 100 + year, rest),
            _ => return None,
        };
        let &[month, day, hour, minute, second] = rest else { return None };
        let is_valid = (1..=12).contains(&month) && (1..=31).contains(&day);
        is_valid.then_some(Self { year, month, day, hour, minute, second })
    }

    /// Time since the Unix epoch. Days before 1970 count as 1 January 1970.
    pub(super) fn since_epoch(self) -> Duration {
        // The days of a year are counted from March, so that a leap day is the last day.
        let (year, month) = match self.month {
            1 | 2 => (self.year.saturating_sub(1), self.month + 9),
            month => (self.year, month - 3),
        };
        let days =
            year * 365 + year / 4 - year / 100 + year / 400 + (month * 153 + 2) / 5 + self.day - 1;
        let days = days.saturating_sub(719_468);
        Duration::from_secs(((days * 24 + self.hour) * 60 + self.minute) * 60 + self.second)
    }
}

impl std::fmt::Display for Time {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { year, month, day, hour, minute, second } = self;
        write!(out, "{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02} UTC")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn certificate_times_convert_to_unix_time() {
        for (tag, digits, text, seconds) in [
            (UTC_TIME, "700101000000Z", "1970-01-01 00:00:00 UTC", 0),
            (UTC_TIME, "000229120000Z", "2000-02-29 12:00:00 UTC", 951_825_600),
            (UTC_TIME, "491231235959Z", "2049-12-31 23:59:59 UTC", 2_524_607_999),
            (GENERALIZED_TIME, "21000301000000Z", "2100-03-01 00:00:00 UTC", 4_107_542_400),
            (GENERALIZED_TIME, "99991231235959Z", "9999-12-31 23:59:59 UTC", 253_402_300_799),
        ] {
            let time = Time::parse(tag, digits.as_bytes()).unwrap();
            assert_eq!(time.to_string(), text);
            assert_eq!(time.since_epoch().as_secs(), seconds, "{text}");
        }
        for malformed in ["", "Z", "700101000000", "7001010000Z", "701301000000Z", "70010100000aZ"]
        {
            assert_eq!(Time::parse(UTC_TIME, malformed.as_bytes()), None, "{malformed}");
        }
    }

    #[test]
    fn malformed_values_are_refused() {
        let long = [0x30, 0x81, 0x02, 0x02, 0x00];
        assert!(Reader::new(&long).inside(SEQUENCE).unwrap().value(INTEGER).is_some());
        for malformed in [
            &[][..],
            &[0x30],
            &[0x30, 1],
            &[0x30, 0x80],
            &[0x30, 0x85, 0, 0, 0, 0, 0],
            &[0x30, 0x84, 255, 255, 255, 255],
        ] {
            assert!(Reader::new(malformed).any().is_none(), "{malformed:?}");
        }
    }
}
