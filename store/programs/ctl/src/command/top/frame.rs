//! The data that `top` shows in one refresh of the screen. `None` stands for an unknown value.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use openraft_rt::Instant as _;
use serde::Serialize;

use super::sample::Sample;
use super::usage::{Group, Usage};
use crate::failure::{Failure, Result};
use crate::metrics::FSYNC;
use crate::print::readable;
use crate::survey::{MemberState, MemberView};

#[derive(Debug, Default, Serialize)]
pub(super) struct Frame {
    pub(super) revision: Option<i64>,
    pub(super) term: Option<u64>,
    pub(super) members: Vec<MemberRow>,
    pub(super) prefixes: Option<Vec<PrefixRow>>,
    pub(super) notes: Vec<String>,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct MemberRow {
    pub(super) name: String,
    pub(super) role: &'static str,
    pub(super) lag: Option<u64>,
    pub(super) read_seconds: Option<f64>,
    pub(super) fsync_p99_seconds: Option<f64>,
    pub(super) db_bytes: Option<i64>,
    pub(super) watchers: Option<u64>,
    pub(super) reads_per_second: Option<f64>,
    pub(super) writes_per_second: Option<f64>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct PrefixRow {
    pub(super) prefix: String,
    pub(super) keys: Option<i64>,
    pub(super) bytes: Option<i64>,
    pub(super) watchers: Option<u64>,
    pub(super) reads_per_second: Option<f64>,
    pub(super) writes_per_second: Option<f64>,
}

/// A column's name, and the value by which it sorts in descending order.
type Column = (&'static str, fn(&PrefixRow) -> Option<f64>);

const COLUMNS: [Column; 6] = [
    ("prefix", |_| None),
    ("keys", |row| Some(row.keys? as f64)),
    ("bytes", |row| Some(row.bytes? as f64)),
    ("watchers", |row| Some(row.watchers? as f64)),
    ("reads", |row| row.reads_per_second),
    ("writes", |row| row.writes_per_second),
];

/// The column by which prefixes are sorted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Order(usize);

impl Order {
    pub(super) fn named(name: &str) -> Result<Self> {
        let names = COLUMNS.map(|(name, _)| name);
        let found = names.iter().position(|known| known.eq_ignore_ascii_case(name));
        found.map(Self).ok_or_else(|| {
            Failure::arguments(format!("--sort-by must be one of {}", names.join(", ")))
        })
    }

    pub(super) fn name(self) -> &'static str {
        COLUMNS[self.0].0
    }

    pub(super) fn next(self) -> Self {
        Self((self.0 + 1) % COLUMNS.len())
    }
}

impl Frame {
    pub(super) fn of_members(all: &[MemberView], earlier: &[MemberView]) -> Self {
        let mut frame = Self::default();
        for seen in all {
            let name = seen.name();
            frame.notes.extend(problems(seen).iter().map(|problem| format!("{name}: {problem}")));
            let Ok(now) = &seen.reading else {
                frame.members.push(MemberRow { name, role: "down", ..MemberRow::default() });
                continue;
            };
            frame.revision = frame.revision.max(now.status.header.as_ref().map(|it| it.revision));
            frame.term = frame.term.max(Some(now.status.raft_term));
            let then = earlier.iter().find(|then| then.member.id == seen.member.id);
            frame.members.push(member_row(
                seen,
                now,
                then.and_then(|then| then.reading.as_ref().ok()),
            ));
        }
        frame
    }

    pub(super) fn add_prefixes(
        &mut self,
        usage: Result<Usage, String>,
        samples: Result<Vec<Sample>, String>,
    ) {
        // Hide the key counts during an outage. The watch that updates them keeps reconnecting without reporting an
        // error, so stale counts would look current.
        let is_served =
            self.members.iter().any(|row| row.role != "learner" && row.read_seconds.is_some());
        let usage = if is_served {
            usage
        } else {
            Err("cannot count keys: no voter serves reads".to_owned())
        };
        let has_watchers =
            samples.as_ref().is_ok_and(|all| all.iter().all(|it| it.watchers.is_some()));
        let blank = PrefixRow {
            prefix: String::new(),
            keys: usage.is_ok().then_some(0),
            bytes: usage.is_ok().then_some(0),
            watchers: has_watchers.then_some(0),
            reads_per_second: samples.is_ok().then_some(0.0),
            writes_per_second: usage.is_ok().then_some(0.0),
        };
        let mut rows = Rows { blank, by_group: BTreeMap::new() };
        if samples.is_ok() && !has_watchers {
            self.notes.push("a member has too many watchers to list them by prefix".to_owned());
        }
        match usage {
            Ok(usage) => rows.add_usage(usage),
            Err(reason) => self.notes.push(reason),
        }
        match samples {
            Ok(samples) => samples.iter().for_each(|sample| rows.add_sample(sample)),
            Err(reason) => self.notes.push(format!("no reads and watchers by prefix: {reason}")),
        }
        self.prefixes = Some(rows.by_group.into_values().collect());
    }

    pub(super) fn sort(&mut self, order: Order) {
        let value = |row: &PrefixRow| COLUMNS[order.0].1(row).unwrap_or(0.0);
        if let Some(rows) = &mut self.prefixes {
            rows.sort_by(|one, other| {
                value(other).total_cmp(&value(one)).then_with(|| one.prefix.cmp(&other.prefix))
            });
        }
    }
}

fn problems(seen: &MemberView) -> Vec<String> {
    let reading = match &seen.reading {
        Ok(reading) => reading,
        Err(reason) => return vec![reason.clone()],
    };
    let read = reading.read.as_ref().err().map(|reason| format!("a read failed: {reason}"));
    let metrics = reading.metrics.as_ref().err().map(|reason| format!("no /metrics: {reason}"));
    let slowed =
        reading.metrics.iter().filter_map(|it| Some(format!("slows {}", it.slowed_clients()?)));
    reading.status.errors.iter().cloned().chain(read).chain(metrics).chain(slowed).collect()
}

fn member_row(seen: &MemberView, now: &MemberState, then: Option<&MemberState>) -> MemberRow {
    let metrics = now.metrics.as_ref().ok();
    let both = metrics.zip(then.and_then(|then| then.metrics.as_ref().ok()));
    let rate = |methods: &[&str]| {
        let calls = both.map(|(now, then)| now.calls(methods) - then.calls(methods))?;
        // A negative difference means that the member restarted and reset its counters, so the rate is unknown.
        (calls >= 0.0).then_some(calls / (now.at - then?.at).as_secs_f64())
    };
    MemberRow {
        name: seen.name(),
        role: match now.status.leader {
            _ if now.status.is_learner => "learner",
            0 => "electing",
            _ if now.is_leader() => "leader",
            _ => "follower",
        },
        lag: Some(now.lag),
        read_seconds: now.read.as_ref().ok().map(|took| took.as_secs_f64()),
        fsync_p99_seconds: both
            .and_then(|(now, then)| now.histogram(FSYNC).since(&then.histogram(FSYNC)).p99()),
        db_bytes: Some(now.status.db_size),
        watchers: metrics.and_then(|it| Some(it.sum("etcd_debugging_mvcc_watcher_total")? as u64)),
        reads_per_second: rate(&["Range", "RangeStream"]),
        writes_per_second: rate(&["Put", "DeleteRange", "Txn"]),
    }
}

struct Rows {
    /// The template for new rows: zero in the columns for which data is available, and `None` in the rest.
    blank: PrefixRow,
    by_group: BTreeMap<Group, PrefixRow>,
}

impl Rows {
    fn of(&mut self, group: Group) -> &mut PrefixRow {
        self.by_group.entry(group).or_insert_with_key(|group| {
            let prefix = match group.as_deref() {
                None => "(other)".to_owned(),
                Some([]) => "(no prefix)".to_owned(),
                Some(prefix) => readable::text(prefix),
            };
            PrefixRow { prefix, ..self.blank.clone() }
        })
    }

    fn add_usage(&mut self, usage: Usage) {
        let seconds = usage.since.elapsed().as_secs_f64();
        for (group, totals) in usage.groups {
            let row = self.of(group);
            (row.keys, row.bytes) = (Some(totals.keys), Some(totals.bytes));
            row.writes_per_second = Some(totals.writes as f64 / seconds);
        }
    }

    fn add_sample(&mut self, sample: &Sample) {
        for (group, count) in sample.reads.groups() {
            add(&mut self.of(group).reads_per_second, f64::from(count) / sample.seconds);
        }
        for (group, count) in sample.watchers.iter().flat_map(|counts| counts.groups()) {
            add(&mut self.of(group).watchers, count.into());
        }
    }
}

fn add<T: AddAssign>(sum: &mut Option<T>, amount: T) {
    if let Some(sum) = sum {
        *sum += amount;
    }
}
