//! The times in certificates and revocation lists.

use std::fmt;

use chrono::{DateTime, NaiveDate, TimeDelta, Utc};

use super::der::{Invalid, Reader};

const UTC_TIME: u8 = 23;
const GENERALIZED_TIME: u8 = 24;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Time(DateTime<Utc>);

impl Time {
    pub(super) fn is_next(reader: Reader<'_>) -> bool {
        reader.is_at(UTC_TIME) || reader.is_at(GENERALIZED_TIME)
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, Invalid> {
        let (tag, text) = reader.any()?;
        parse(tag, text).map(Self).ok_or(Invalid)
    }

    /// Seconds since the Unix epoch.
    pub(crate) fn timestamp(self) -> i64 {
        self.0.timestamp()
    }
}

impl fmt::Display for Time {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.format("%b %e %H:%M:%S %-Y %:z").fmt(out)
    }
}

/// Beyond RFC 5280, Go accepts a zone other than UTC, and a `UTCTime` without seconds.
fn parse(tag: u8, text: &[u8]) -> Option<DateTime<Utc>> {
    let (local, zone) = text.split_at(text.iter().position(|byte| !byte.is_ascii_digit())?);
    let mut fields = pairs(local)?;
    match (tag, &fields[..]) {
        (UTC_TIME, [year, ..]) => fields.insert(0, if *year < 50 { 20 } else { 19 }),
        (GENERALIZED_TIME, _) => {}
        _ => return None,
    }
    if tag == UTC_TIME && fields.len() == 6 {
        fields.push(0);
    }
    let [century, year, month, day, hour, minute, second] = fields[..] else { return None };
    let date = NaiveDate::from_ymd_opt((century * 100 + year).cast_signed(), month, day)?;
    date.and_hms_opt(hour, minute, second)?.and_utc().checked_sub_signed(offset(zone)?)
}

fn offset(zone: &[u8]) -> Option<TimeDelta> {
    let (sign, digits) = match zone {
        b"Z" => return Some(TimeDelta::zero()),
        [b'+', digits @ ..] => (1, digits),
        [b'-', digits @ ..] => (-1, digits),
        _ => return None,
    };
    let [hours @ 0..=24, minutes @ 0..60] = pairs(digits)?[..] else { return None };
    (hours + minutes > 0).then(|| TimeDelta::minutes(sign * i64::from(hours * 60 + minutes)))
}

/// Reads numbers of two digits each.
fn pairs(digits: &[u8]) -> Option<Vec<u32>> {
    let (pairs, []) = digits.as_chunks::<2>() else { return None };
    let digit = |byte: u8| char::from(byte).to_digit(10);
    pairs.iter().map(|[tens, ones]| Some(digit(*tens)? * 10 + digit(*ones)?)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_real_times_in_the_forms_of_go_are_read() {
        let read = |tag, text: &str| parse(tag, text.as_bytes()).map(|time| Time(time).to_string());
        for (tag, text, expected) in [
            (UTC_TIME, "491231235959Z", "Dec 31 23:59:59 2049 +00:00"),
            (UTC_TIME, "5001010000Z", "Jan  1 00:00:00 1950 +00:00"),
            (UTC_TIME, "000229000000-0130", "Feb 29 01:30:00 2000 +00:00"),
            (GENERALIZED_TIME, "99991231235959+0100", "Dec 31 22:59:59 9999 +00:00"),
        ] {
            assert_eq!(read(tag, text).as_deref(), Some(expected));
        }
        for text in ["490230000000Z", "490101000060Z", "490101000000+0000", "49010100Z", "Z"] {
            assert_eq!(read(UTC_TIME, text), None, "{text}");
        }
        for text in ["20490101000000.5Z", "20490101000000", "204901010000Z"] {
            assert_eq!(read(GENERALIZED_TIME, text), None, "{text}");
        }
    }
}
