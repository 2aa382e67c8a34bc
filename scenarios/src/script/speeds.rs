//! Parses and prints the settings for the speeds of disks and links.

use std::collections::BTreeSet;
use std::fmt::{self, Formatter};
use std::ops::RangeInclusive;
use std::time::Duration;

use scenario_language::{Cursor, MEMBERS_MAX, ParseError, Parsed, Span};

use super::parse::Parser;
use crate::speeds::Speeds;

impl Parser {
    /// Parses the value of a setting that belongs to `Speeds`. Returns an error for any other setting.
    pub(super) fn speed(&mut self, setting: &str, line: &mut Cursor<'_>) -> Parsed<()> {
        let speeds = &mut self.plan.cluster.speeds;
        match setting {
            "round-trip" => speeds.round_trip = Some(line.fine_range()?),
            "fsync" => speeds.fsync = Some(line.fine_range()?),
            "bandwidth" => speeds.bandwidth = Some(line.bandwidth()?),
            "slow-members" => speeds.slow_members = members(line)?,
            other => return line.error(super::settings::unknown(other)),
        }
        Ok(())
    }

    /// Checks that the slow members exist, and that heartbeats arrive within the election timeout.
    pub(super) fn check_speeds(&self) -> Parsed<()> {
        let Speeds { round_trip, slow_members, .. } = &self.plan.cluster.speeds;
        let members = self.plan.cluster.members;
        let fail = |setting, reason| {
            let line = self.settings.get(setting).copied().unwrap_or(1);
            Err(ParseError { line, reason })
        };
        if let Some(last) = slow_members.last().filter(|last| **last > members) {
            return fail("slow-members", format!("there is no member {last} of {members}"));
        }
        let is_given = |setting: &&str| self.settings.contains_key(*setting);
        if !slow_members.is_empty() && !["round-trip", "fsync", "bandwidth"].iter().any(is_given) {
            let reason = "`slow-members` needs `round-trip`, `fsync` or `bandwidth`".to_owned();
            return fail("slow-members", reason);
        }
        let timeout = self.plan.cluster.election_timeout;
        match round_trip.as_ref().map(RangeInclusive::end).filter(|end| **end >= timeout) {
            Some(end) => {
                let (end, timeout) = (Span(*end), Span(timeout));
                let reason =
                    format!("a round trip of {end} is not below the election timeout of {timeout}");
                fail("round-trip", reason)
            }
            None => Ok(()),
        }
    }
}

fn members(line: &mut Cursor<'_>) -> Parsed<BTreeSet<usize>> {
    let mut members = BTreeSet::from([line.count(1..=MEMBERS_MAX)?]);
    while line.peek().is_some() {
        members.insert(line.count(1..=MEMBERS_MAX)?);
    }
    Ok(members)
}

pub(super) fn print(out: &mut Formatter<'_>, speeds: &Speeds) -> fmt::Result {
    let Speeds { round_trip, fsync, bandwidth, slow_members } = speeds;
    for (setting, range) in [("round-trip", round_trip), ("fsync", fsync)] {
        if let Some(range) = range {
            writeln!(out, "{setting} {}", words(range))?;
        }
    }
    if let Some(bandwidth) = bandwidth {
        writeln!(out, "bandwidth {bandwidth} bytes per second")?;
    }
    if !slow_members.is_empty() {
        let members: Vec<String> = slow_members.iter().map(usize::to_string).collect();
        writeln!(out, "slow-members {}", members.join(" "))?;
    }
    Ok(())
}

fn words(range: &RangeInclusive<Duration>) -> String {
    let (start, end) = (*range.start(), *range.end());
    if start == end { Span(start).to_string() } else { format!("{}..{}", Span(start), Span(end)) }
}
