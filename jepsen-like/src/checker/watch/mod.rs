//! Checks etcd's API guarantees for watches: ordered, unique, reliable, atomic, resumable and bookmarkable. The table
//! also lists the further rules that are checked.
//!
//! | file | guarantee | sentence |
//! |---|---|---|
//! | `created_first` | `CREATED_FIRST` | no event or progress comes before the confirmation |
//! | `filter` | `FILTER` | a watch gets only events of the keys, kinds and revisions that it asked for |
//! | `ordered` | `ORDERED` | revisions never go back |
//! | `unique` | `UNIQUE` | no event comes twice, even after a resume |
//! | `atomic` | `ATOMIC` | the events of one revision come in one response |
//! | `txn_order` | `TXN_ORDER` | the events of one revision have the order of the transaction's operations |
//! | `reliable` | `RELIABLE` | no event is missing between the first and the last |
//! | `resumable` | `RESUMABLE` | the first event after a start is the first match from the start revision on |
//! | `bookmarkable` | `BOOKMARKABLE` | progress to `p` comes after all events up to `p`, and progress never goes back |
//! | `prev_kv` | `PREV_KV` | `prev_kv` is the key before the change, unless that state is compacted |
//! | `fields` | `FIELDS` | key, value, versions and lease are those of the event's revision |
//! | `phantom` | `PHANTOM` | every event is in the committed log, and does not come before it could be committed |
//! | `cancel` | `CANCEL` | nothing comes after the end of a watch, and the end has a legal reason |
//! | `liveness` | `LIVENESS` | after all faults have ended, every event arrives |
//! | `agreement` | `AGREEMENT` | all watches report the same content for the same change |
//!
//! The remaining files are helpers. `watcher` runs all checks on each history entry of one watch. `received` holds what
//! the watch has received so far. `cursor` holds the watch's position in the committed log. `recorded` pairs a history
//! entry with the entries around it. `gaps` detects skipped events and determines which guarantee they violate.
//! `compacted` decides which events the watch may miss because of a compaction.

mod agreement;
mod atomic;
mod bookmarkable;
mod cancel;
mod compacted;
mod created_first;
mod cursor;
mod fields;
mod filter;
mod gaps;
mod liveness;
mod ordered;
mod phantom;
mod prev_kv;
mod received;
mod recorded;
mod reliable;
mod resumable;
mod txn_order;
mod unique;
mod watcher;

use std::collections::BTreeMap;

use super::strict_serializability::Committed;
use super::{Findings, Options, Verdict, Violation};
use crate::history::{Event, History, Micros, Seconds, WatchId, WatchLine};
use crate::model::Change;
use watcher::Watcher;

const CHECKER: &str = "watch";

type Checked = Result<(), Violation>;

/// The next change to deliver, with its position in the committed log.
type Due<'a> = (usize, &'a Change);

/// Checks each watch against the committed log. If the log is unknown, compares the watches with
/// each other.
pub fn check(history: &History, committed: Option<&Committed<'_>>, options: &Options) -> Verdict {
    let mut watches: BTreeMap<WatchId, Vec<&WatchLine>> = BTreeMap::new();
    for event in &history.events {
        if let Event::Watch(line) = event {
            watches.entry(line.watch).or_default().push(line);
        }
    }
    let must_be_there = deadline(history, options);
    // With a committed log, every event is compared with the log, so watches need not be compared with each other.
    let disagreement = if committed.is_none() { agreement::check(&watches) } else { None };
    let mut found: Vec<Violation> = disagreement.into_iter().collect();
    found.extend(
        watches
            .values()
            .filter_map(|lines| Watcher::default().follow(lines, committed, must_be_there).err()),
    );
    found.sort_by_key(|violation| violation.times.first().copied());
    let mut findings = Findings::default();
    found.into_iter().for_each(|violation| findings.add(violation));
    let otherwise = if committed.is_none() && !watches.is_empty() {
        Verdict::inconclusive("the committed log is not known")
    } else {
        Verdict::Pass
    };
    findings.verdict_or(otherwise)
}

/// Checks watch responses while the run is in progress and the committed log is still unknown.
#[derive(Debug, Default)]
pub struct Watches {
    watchers: BTreeMap<WatchId, Watcher>,
    violation: Option<Violation>,
}

impl Watches {
    pub fn look(&mut self, line: &WatchLine) {
        let watcher = self.watchers.entry(line.watch).or_default();
        if self.violation.is_none() {
            self.violation = watcher.look(line).err();
        }
    }

    pub fn violation(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }
}

/// Returns the cutoff time for the liveness check: revisions that were committed by then must reach all watches by the
/// end of the run. `None` if the run ended too soon after the last fault.
fn deadline(history: &History, options: &Options) -> Option<Micros> {
    let healed = history.healed()?;
    let end = history.events.iter().map(Event::time).max()?;
    end.checked_sub(options.watch_grace).filter(|deadline| *deadline >= healed)
}

fn violation(guarantee: &'static str, line: &WatchLine, text: &str) -> Violation {
    let WatchLine { time, watch, client, member, .. } = line;
    let text = format!(
        "watch {watch} of client {client} at member {member}, {time}: {text}",
        time = Seconds(time)
    );
    Violation::new(CHECKER, guarantee, text).at(None, *time)
}
