//! Merges runs, and arranges their figures in the tables that the Markdown and HTML pages share.

use std::collections::BTreeMap;

use reports::grouped;

use super::ratios::{COLUMNS, Row, number, rows, verdict};
use crate::cases::{CASES, Case};
use crate::failure::Result;
use crate::flags::USUAL_ROUNDS;
use crate::metric::Metric;
use crate::results::{Measured, Run, Size};

pub(super) const EXPLANATION: &str = "A ratio is detcd / etcd: the median of the ratios of all rounds. \
    The spread is the lowest and the highest ratio. Higher is better for throughput, and lower for everything else.";
/// The load generator has one thread. If that thread is busier than this, it may limit the throughput.
const GENERATOR_CORES_MAX: f64 = 0.9;

pub(super) struct Summary<'a> {
    runs: &'a [Run],
    entries: Vec<Entry>,
}

/// One case at one size.
struct Entry {
    case: &'static Case,
    measured: Measured,
    /// The indexes of the runs that the rounds come from.
    runs: Vec<usize>,
    rows: Vec<Row>,
}

pub(super) struct Table<'a> {
    pub title: String,
    pub columns: Vec<&'static str>,
    /// The cells of each line, and the ratios that the HTML page plots beside them.
    pub lines: Vec<(Vec<String>, Option<&'a Row>)>,
}

impl<'a> Summary<'a> {
    /// If several runs have the same case, size, machine and binaries, their rounds are pooled. If the machine or a
    /// binary differs, or the earlier result was rejected, the later result replaces the earlier one.
    /// Results with and without etcd are kept apart.
    pub(super) fn new(runs: &'a [Run]) -> Result<Self> {
        let mut entries: BTreeMap<(Size, bool, usize), Entry> = BTreeMap::new();
        for (index, run) in runs.iter().enumerate() {
            for new in run.cases.iter().filter(|new| new.rounds() > 0 || new.rejected.is_some()) {
                let position = CASES.iter().position(|case| case.name == new.case);
                let position = position.ok_or_else(|| format!("unknown case {:?}", new.case))?;
                // Results without etcd sort first, so that `growth` prefers them as its base.
                let key = (new.size, !new.alone, position);
                let (mut measured, mut sources) = (new.clone(), vec![index]);
                if let Some(old) = entries.remove(&key)
                    && old.measured.rejected.is_none()
                    && runs[old.runs[0]].setup == run.setup
                {
                    let [detcd, etcd] = old.measured.completed();
                    measured.detcd = [detcd, new.detcd.as_slice()].concat();
                    measured.etcd = [etcd, new.etcd.as_slice()].concat();
                    sources = [old.runs, sources].concat();
                }
                let case = &CASES[position];
                let entry = Entry { case, rows: rows(case, &measured), measured, runs: sources };
                entries.insert(key, entry);
            }
        }
        Ok(Self { runs, entries: entries.into_values().collect() })
    }

    pub(super) fn headline(&self) -> String {
        let [met, missed] = self.decided_targets(|_| true);
        let open = CASES.iter().map(|case| case.targets.len()).sum::<usize>() - met - missed;
        let total = |[met, missed]: [usize; 2]| met + missed;
        let few_rounds =
            total(self.decided_targets(|entry| entry.measured.rounds() < USUAL_ROUNDS as usize));
        let saturated = total(self.decided_targets(Entry::is_generator_saturated));
        format!(
            "Targets at the usual sizes: {met} met, {missed} missed, {open} not measured. \
             Measured with fewer than {USUAL_ROUNDS} rounds: {few_rounds}. \
             Measured with a saturated load generator: {saturated}."
        )
    }

    /// Counts the targets that the included entries meet at the usual sizes, and those that they miss.
    fn decided_targets(&self, includes: impl Fn(&Entry) -> bool) -> [usize; 2] {
        let entries = self.entries.iter().filter(|entry| entry.is_usual() && includes(entry));
        let results = entries.flat_map(|entry| &entry.rows).map(Row::result);
        [true, false].map(|is_met| results.clone().filter(|it| *it == verdict(is_met)).count())
    }

    /// The tables of the overview, without empty ones.
    pub(super) fn tables(&self) -> Vec<Table<'_>> {
        let has_target = |row: &Row| row.target.is_some();
        let mut tables = vec![
            self.ratios("Targets", |entry, row| entry.is_usual() && has_target(row)),
            self.ratios("Other sizes", |entry, row| {
                !entry.is_usual() && !entry.measured.alone && has_target(row)
            }),
            self.alone(),
            self.ratios("Targets of detcd alone", |entry, row| {
                entry.measured.alone && has_target(row)
            }),
            self.ratios("Puts during long operations", |_, row| row.metric == Metric::PutP99Ms),
            self.growth(),
            self.warnings(),
            self.sources(),
        ];
        tables.retain(|table| !table.lines.is_empty());
        tables
    }

    /// One table per case with all its metrics.
    pub(super) fn details(&self) -> impl Iterator<Item = Table<'_>> {
        self.entries.iter().map(|entry| Table {
            title: format!("{}: {}", entry.case.name, entry.title()),
            columns: COLUMNS.into(),
            lines: entry.rows.iter().map(|row| (row.cells().into(), Some(row))).collect(),
        })
    }

    fn ratios(&self, title: &str, includes: impl Fn(&Entry, &Row) -> bool) -> Table<'_> {
        let mut lines = Vec::new();
        for entry in &self.entries {
            for row in entry.rows.iter().filter(|row| includes(entry, row)) {
                let case = [entry.title(), entry.measured.rounds().to_string()];
                lines.push(([&case[..], &row.cells()].concat(), Some(row)));
            }
        }
        let mut columns = [&["case", "rounds"][..], &COLUMNS].concat();
        if lines.iter().all(|(_, row)| row.is_none_or(|row| row.target.is_none())) {
            columns.retain(|column| !["target", "result"].contains(column));
            lines.iter_mut().for_each(|(cells, _)| cells.truncate(columns.len()));
        }
        Table { title: title.into(), columns, lines }
    }

    fn alone(&self) -> Table<'_> {
        let shown = [
            Metric::Seconds,
            Metric::OutageMs,
            Metric::PeakMb,
            Metric::LongestPutMs,
            Metric::DatabaseMb,
        ];
        let mut lines = Vec::new();
        for entry in self.entries.iter().filter(|entry| entry.measured.alone) {
            for row in entry.rows.iter().filter(|row| shown.contains(&row.metric)) {
                let [metric, detcd, ..] = row.cells();
                let rounds = entry.measured.rounds().to_string();
                lines.push((vec![entry.title(), rounds, metric, detcd], None));
            }
        }
        let columns = vec!["case", "rounds", "metric", "detcd"];
        Table { title: "detcd alone".into(), columns, lines }
    }

    /// Compares detcd's cost per key in each large store with its cost per key in the smallest store that has the same
    /// value size, machine and detcd binary, with or without etcd.
    fn growth(&self) -> Table<'_> {
        let (mut smallest, mut lines) = (BTreeMap::new(), Vec::new());
        for entry in &self.entries {
            let Size::Large { keys, value_bytes, variant } = entry.measured.size else { continue };
            let setup = &self.runs[entry.runs[0]].setup;
            for (metric, unit, limit) in
                [(Metric::Seconds, "µs", 1.2), (Metric::PeakMb, "bytes of memory", 1.0)]
            {
                let Some(total) = entry.row(metric).and_then(|row| row.detcd) else { continue };
                let cost = total * 1e6 / keys as f64;
                // The entries are sorted by size, so the smallest store is inserted first.
                let series =
                    (entry.case.name, value_bytes, variant, metric, &setup.machine, &setup.detcd);
                let (base_keys, base) = *smallest.entry(series).or_insert((keys, cost));
                if keys > base_keys {
                    let cells = vec![
                        entry.title(),
                        format!("{unit} per key"),
                        number(cost),
                        format!("{} at {} keys", number(base), grouped(base_keys)),
                        number(cost / base),
                        format!("≤ {limit}"),
                        verdict(cost <= base * limit).into(),
                    ];
                    lines.push((cells, None));
                }
            }
        }
        let columns =
            vec!["case", "metric", "detcd", "smallest store", "growth", "target", "result"];
        Table { title: "Growth with the number of keys".into(), columns, lines }
    }

    fn warnings(&self) -> Table<'_> {
        let lines = self
            .entries
            .iter()
            .filter_map(|entry| Some((vec![entry.title(), entry.warning()?], None)));
        Table { title: "Warnings".into(), columns: vec!["case", "warning"], lines: lines.collect() }
    }

    fn sources(&self) -> Table<'_> {
        let lines = self.runs.iter().enumerate().map(|(index, Run { command, setup, .. })| {
            let used = self.entries.iter().filter(|entry| entry.runs.contains(&index));
            let used = used.map(|entry| entry.case.name).collect::<Vec<_>>().join(", ");
            let cells = [command, &setup.machine, &setup.detcd, &setup.etcd, &used];
            (cells.map(String::clone).into(), None)
        });
        let columns = vec!["command", "machine", "detcd binary", "etcd binary", "cases shown"];
        Table { title: "Runs".into(), columns, lines: lines.collect() }
    }
}

impl Entry {
    fn title(&self) -> String {
        title(self.case, &self.measured)
    }

    /// Whether the entry counts towards the targets.
    fn is_usual(&self) -> bool {
        !self.measured.alone && [Size::USUAL_SMALL, Size::USUAL_LARGE].contains(&self.measured.size)
    }

    fn row(&self, metric: Metric) -> Option<&Row> {
        self.rows.iter().find(|row| row.metric == metric)
    }

    fn warning(&self) -> Option<String> {
        if let Some(reason) = &self.measured.rejected {
            return Some(format!("rejected: {reason}"));
        }
        let mut warnings = Vec::new();
        if self.measured.has_failed_puts() {
            warnings.push("concurrent puts to detcd failed");
        }
        if self.is_generator_saturated() {
            warnings.push("the load generator was saturated and may have limited the throughput");
        }
        (!warnings.is_empty()).then(|| warnings.join("; "))
    }

    fn is_generator_saturated(&self) -> bool {
        self.row(Metric::GeneratorCores).is_some_and(|row| {
            [row.detcd, row.etcd].into_iter().any(|cores| cores > Some(GENERATOR_CORES_MAX))
        })
    }
}

pub(super) fn title(case: &Case, measured: &Measured) -> String {
    let title = format!("{}{}", case.title, if measured.alone { ", detcd alone" } else { "" });
    match measured.size {
        Size::USUAL_SMALL => title,
        Size::Small { percent, value_bytes, rate } => {
            let rate = rate.map(|rate| format!(", {rate} per s")).unwrap_or_default();
            format!("{title} ({percent}% size, {value_bytes} B{rate})")
        }
        Size::Large { keys, value_bytes, variant } => {
            let kind = if variant.pods { "pods" } else { "keys" };
            let note = if variant.discard_snapshot { ", snapshot discarded" } else { "" };
            format!("{title} ({} {kind} of {value_bytes} B{note})", grouped(keys))
        }
    }
}

/// Whether a column holds numbers, which are aligned to the right.
pub(super) fn is_numeric(column: &str) -> bool {
    ["rounds", "detcd", "etcd", "ratio", "growth"].contains(&column)
}
