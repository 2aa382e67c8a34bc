//! Parses the settings of a script. Each setting may appear once. Values that would make a run useless are refused.
//!
//! The parser also refuses settings with which a real member would not start. The user thus gets an error about the
//! script, instead of a run that reports failed members.

use std::collections::BTreeSet;
use std::time::Duration;

use scenario_language::{Cursor, MEMBERS_MAX, ParseError, Parsed, Span, suggestion};

use super::parse::Parser;
use crate::plan::{Actor, Drill, Mistake, Mix, Plan, Proxy, RequestNumber};
use crate::step::{Action, StepKind};

/// The shortest auto-compaction period. Members sample the revision ten times per period, and a sample takes at least a
/// few milliseconds.
pub(crate) const AUTO_COMPACTION_MIN: Duration = Duration::from_millis(100);

/// More frequent comparisons of hashes would take most of a run's time.
const CORRUPTION_CHECKS_MIN: Duration = Duration::from_millis(100);
/// The limit for `--max-request-bytes`, and therefore for the size of values. A run keeps many copies of each value in
/// memory.
pub(super) const REQUEST_BYTES_MAX: u64 = 16 << 20;
/// The largest `snapshot-count`. No member applies this many entries in a run.
const SNAPSHOT_COUNT_MAX: u64 = 1_000_000_000;
/// The longest election timeout that etcd accepts.
const ELECTION_TIMEOUT_MAX: Duration = Duration::from_secs(50);
/// The minimum number of heartbeats per election timeout, as in etcd. One late heartbeat must not cause an election.
const HEARTBEATS_PER_ELECTION: u32 = 5;
/// The shortest heartbeat interval, because `--heartbeat-interval` takes whole milliseconds.
const HEARTBEAT_MIN: Duration = Duration::from_millis(1);
/// The maximum for `overwrites`, which sets the writes for the check of memory and disk growth. More writes would take
/// longer than the rest of a run.
const OVERWRITES_MAX: u64 = 10_000;
/// The shortest pause between a client's requests. A client without pauses would block the other clients, which share
/// its thread.
const PACE_MIN: Duration = Duration::from_millis(1);
/// Deadlines are sent in milliseconds.
const DEADLINE_MIN: Duration = Duration::from_millis(1);
/// The shortest duration of a run. A duration of 0 would leave no time for faults.
const DURATION_MIN: Duration = Duration::from_millis(1);

/// All setting keywords. Keywords in the same inner list set the same property and are mutually exclusive.
const SETTINGS: &[&[&str]] = &[
    &["members"],
    &["snapshot-count"],
    &["election-timeout"],
    &["heartbeat"],
    &["tls"],
    &["proxy"],
    &["json"],
    &["deadline"],
    &["audit"],
    &["discovery"],
    &["late-founder"],
    &["quota"],
    &["auto-disarm"],
    &["max-request-bytes"],
    &["auto-compaction"],
    &["corruption-checks"],
    &["workload", "mix"],
    &["clients"],
    &["watchers"],
    &["keys"],
    &["pace"],
    &["only-requests"],
    &["users"],
    &["backups"],
    &["slow-watchers"],
    &["holders"],
    &["lockers"],
    &["electors"],
    &["duration"],
    &["clock-offsets"],
    &["round-trip"],
    &["fsync"],
    &["bandwidth"],
    &["slow-members"],
    &["chunk-rows"],
    &["cache-bytes"],
    &["pending-bytes"],
    &["segment-bytes"],
    &["checkpoint-interval"],
    &["overwrites"],
    &["self-repair"],
    &["quick-end"],
    &["actors", "drill"],
    &["mistake"],
];

/// The keywords of all settings.
pub fn setting_words() -> impl Iterator<Item = &'static str> {
    SETTINGS.iter().flat_map(|words| words.iter().copied())
}

impl Parser {
    pub(super) fn setting(&mut self, setting: &str, line: &mut Cursor<'_>) -> Parsed<()> {
        self.note_setting(setting, line)?;
        let Plan { cluster, workload, duration, .. } = &mut self.plan;
        match setting {
            "members" => cluster.members = line.count(1..=MEMBERS_MAX)?,
            "snapshot-count" => {
                cluster.snapshot_count = line.count(1..=SNAPSHOT_COUNT_MAX)? as u64;
            }
            "election-timeout" => cluster.election_timeout = line.duration()?,
            "quota" => cluster.quota = line.number()?,
            "auto-disarm" => cluster.auto_disarm = yes(line)?,
            "self-repair" => cluster.self_repair = yes(line)?,
            "quick-end" => cluster.quick_end = yes(line)?,
            "mistake" => {
                cluster.mistake = Some(line.one_of("a mistake", Mistake::ALL, Mistake::name)?)
            }
            "drill" => cluster.drills = names(line, "drill", Drill::ALL, Drill::name)?,
            "actors" => {
                let actors = names(line, "actor", Actor::ALL, Actor::name)?;
                cluster.drills = actors.into_iter().map(Actor::drill).collect();
            }
            "tls" => cluster.tls = yes(line)?,
            "proxy" => cluster.proxy = Some(line.one_of("a proxy", Proxy::ALL, Proxy::name)?),
            "json" => cluster.json = yes(line)?,
            "deadline" => cluster.deadline = line.span(DEADLINE_MIN)?,
            "audit" => cluster.audit = yes(line)?,
            "backups" => cluster.backups = yes(line)?,
            "late-founder" => cluster.late_founder = yes(line)?,
            "discovery" => cluster.discovery = yes(line)?,
            "max-request-bytes" => {
                cluster.max_request_bytes = line.count(1..=REQUEST_BYTES_MAX)?;
            }
            "auto-compaction" => cluster.auto_compaction = line.span(AUTO_COMPACTION_MIN)?,
            "corruption-checks" => cluster.corruption_checks = line.span(CORRUPTION_CHECKS_MIN)?,
            "clock-offsets" => cluster.clock_offsets = line.duration()?,
            "heartbeat" => cluster.heartbeat = line.span(HEARTBEAT_MIN)?,
            "workload" => workload.mix = named_mix(line)?,
            "mix" => workload.mix = mix(line)?,
            "clients" => workload.clients = line.count(0..=64)?,
            "watchers" => workload.watchers = line.count(0..=64)?,
            "keys" => workload.keys = line.count(1..=10_000)?,
            "pace" => workload.pace = line.span(PACE_MIN)?,
            "only-requests" => cluster.only_requests = request_numbers(line)?,
            "users" => workload.users = line.count(0..=16)? as u64,
            "slow-watchers" => workload.slow_watchers = line.count(0..=64)?,
            "holders" => workload.holders = line.count(0..=64)?,
            "lockers" => workload.lockers = line.count(0..=64)?,
            "electors" => workload.electors = line.count(0..=64)?,
            "duration" => *duration = line.span(DURATION_MIN)?,
            "overwrites" => cluster.overwrites = line.count(0..=OVERWRITES_MAX)? as u64,
            other if self.size(other, line)? => {}
            other => return self.speed(other, line),
        }
        Ok(())
    }

    /// Records the line of a setting. Returns an error if the setting has appeared before.
    fn note_setting(&mut self, word: &str, line: &Cursor<'_>) -> Parsed<()> {
        let Some(words) = SETTINGS.iter().find(|words| words.contains(&word)) else {
            return Ok(());
        };
        match self.settings.insert(words[0], line.number_in_text()) {
            None => Ok(()),
            Some(before) => {
                line.error(format!("`{}` is set in line {before} already", words.join("` or `")))
            }
        }
    }

    /// Checks that members would start with these timeouts.
    pub(super) fn check_timing(&self) -> Parsed<()> {
        let (election, heartbeat) =
            (self.plan.cluster.election_timeout, self.plan.cluster.heartbeat);
        let least = heartbeat * HEARTBEATS_PER_ELECTION;
        let reason = if election < least {
            format!(
                "an election timeout of {} is less than {HEARTBEATS_PER_ELECTION} heartbeats of {}",
                Span(election),
                Span(heartbeat)
            )
        } else if election > ELECTION_TIMEOUT_MAX {
            let (election, most) = (Span(election), Span(ELECTION_TIMEOUT_MAX));
            format!("an election timeout of {election} is more than {most}")
        } else {
            return Ok(());
        };
        let place = |setting| self.settings.get(setting).copied();
        let line = place("election-timeout").max(place("heartbeat")).unwrap_or(1);
        Err(ParseError { line, reason })
    }

    pub(super) fn check_combinations(&self) -> Parsed<()> {
        let cluster = &self.plan.cluster;
        let is_late = cluster.late_founder;
        let conflicts = [
            ("json", cluster.proxy == Some(Proxy::Grpc), "`proxy grpc` has no JSON gateway"),
            ("late-founder", is_late && cluster.discovery, "`discovery` has its own late founder"),
            (
                "late-founder",
                is_late && cluster.members < 3,
                "`late-founder` needs at least 3 members",
            ),
        ];
        let error = conflicts.into_iter().filter(|(_, applies, _)| *applies).find_map(
            |(word, _, reason)| {
                Some(ParseError { line: *self.settings.get(word)?, reason: reason.to_owned() })
            },
        );
        error.map_or(Ok(()), Err)
    }

    /// Refuses the settings and steps whose checks assume one history, or a quorum of intact disks.
    pub(super) fn check_accidents(&self) -> Parsed<()> {
        const EXCLUDED: [&str; 12] = [
            "actors",
            "audit",
            "backups",
            "discovery",
            "drill",
            "late-founder",
            "mistake",
            "overwrites",
            "proxy",
            "quota",
            "raise-corrupt",
            "users",
        ];
        let is_excluded = |action: &Action| match action {
            Action::Machine(_, fault) => fault.destroys_data(),
            Action::Reload(_, reload) => reload.quota.is_some(),
            Action::Membership(_) => true,
            _ => EXCLUDED.contains(&action.kind().name()),
        };
        let settings = EXCLUDED.iter().filter_map(|word| Some((*word, *self.settings.get(word)?)));
        let steps =
            self.plan.steps.iter().zip(&self.lines).filter(|(it, _)| is_excluded(&it.action));
        let mut all = settings.chain(steps.map(|(step, line)| (step.action.kind().name(), *line)));
        all.next().filter(|_| self.plan.has_accidents()).map_or(Ok(()), |(word, line)| {
            let reason = format!("this `{word}` cannot be combined with accidents of volumes");
            Err(ParseError { line, reason })
        })
    }

    /// An error for each step after the duration of the run, because everything is healed then.
    pub(super) fn late_steps(&self) -> impl Iterator<Item = ParseError> {
        let duration = self.plan.duration;
        let steps = self.plan.steps.iter().zip(&self.lines);
        steps.filter(move |(step, _)| *step.at.end() > duration).map(move |(step, line)| {
            let (at, duration) = (Span(*step.at.end()), Span(duration));
            let reason = format!("this step at {at} is later than the duration of {duration}");
            ParseError { line: *line, reason }
        })
    }
}

/// The error message for an unknown first word of a line.
pub(super) fn unknown(word: &str) -> String {
    if StepKind::of(word).is_some() {
        return format!("a step begins with its time, such as `at 2s {word}`");
    }
    let known = SETTINGS.concat().into_iter().chain(["at", "check"]);
    format!("`{word}` is neither a setting nor a step{}", suggestion(word, known))
}

fn yes(line: &mut Cursor<'_>) -> Parsed<bool> {
    line.expect("yes").map(|()| true)
}

/// Reads the rest of the line as a list of distinct names.
fn names<T: Copy + PartialEq>(
    line: &mut Cursor<'_>,
    noun: &str,
    all: &[T],
    name: fn(T) -> &'static str,
) -> Parsed<Vec<T>> {
    let mut items = Vec::new();
    while items.is_empty() || line.peek().is_some() {
        let item = line.one_of(&format!("the name of the {noun}"), all, name)?;
        if items.contains(&item) {
            return line.error(format!("the {noun} `{}` is named twice", name(item)));
        }
        items.push(item);
    }
    Ok(items)
}

fn request_numbers(line: &mut Cursor<'_>) -> Parsed<BTreeSet<RequestNumber>> {
    let mut requests = BTreeSet::new();
    while requests.is_empty() || line.peek().is_some() {
        let word = line.word("a request")?;
        let numbers = word.split_once(':').map(|(client, count)| (client.parse(), count.parse()));
        let Some((Ok(client @ 1..), Ok(count @ 1..))) = numbers else {
            return line
                .error(format!("`{word}` is not a request such as 2:7, the seventh of client 2"));
        };
        requests.insert((client, count));
    }
    Ok(requests)
}

fn named_mix(line: &mut Cursor<'_>) -> Parsed<Mix> {
    let name = line.word("a workload")?;
    let Some((_, mix)) = Mix::NAMED.into_iter().find(|(known, _)| *known == name) else {
        let known = Mix::NAMED.map(|(name, _)| name);
        let meant = suggestion(name, known);
        return line.error(format!("`{name}` is not a workload: {}{meant}", known.join(", ")));
    };
    Ok(mix)
}

fn mix(line: &mut Cursor<'_>) -> Parsed<Mix> {
    let mut mix = Mix { put: 0, range: 0, delete: 0, txn: 0, cas: 0, compact: 0 };
    while line.peek().is_some() {
        let kind = line.word("a kind of request")?;
        let weight = line.count(0..=1_000)? as u64;
        if !mix.set(kind, weight) {
            return line.error(format!("`{kind}` is not a kind of request"));
        }
    }
    if mix.weights().iter().all(|(_, weight)| *weight == 0) {
        return line.error("a mix has at least one kind of request");
    }
    Ok(mix)
}
