//! Runs the built-in checkers whose rules hold for any program.

use std::collections::BTreeSet;

use jepsen_like::checker::{self, Options, Verdict};
use jepsen_like::history::{Event, History, LeaseChange};

/// The verdict names the earliest violation. `is_complete` says whether all calls of the programs were recorded.
pub(crate) fn verdict(history: &History, options: &Options, is_complete: bool) -> Verdict {
    // The checkers count their deadlines from the `Healed` event, so removing it turns the deadlines off. They would be
    // wrong here, because a program may ignore its watches or end the run early.
    let events = history.events.iter().filter(|event| !matches!(event, Event::Healed { .. }));
    let history = History::from(events.cloned().collect::<Vec<_>>());
    // The lease checker needs every renewal, and identifies a lease by its id.
    let knows_leases = is_complete && !reuses_a_lease_id(&history);
    let report = checker::check(&history, options);
    let violations = report.violations().filter(|it| knows_leases || it.checker != "lease");
    match violations.min_by_key(|it| it.times.iter().max().copied().unwrap_or(u64::MAX)) {
        Some(violation) => Verdict::Violation(violation.clone()),
        // Only this checker's doubts count. Other checkers are inconclusive whenever the programs send few requests.
        None => report.verdict("strict_serializability").cloned().unwrap_or(Verdict::Pass),
    }
}

fn reuses_a_lease_id(history: &History) -> bool {
    let mut granted = BTreeSet::new();
    history.events.iter().any(|event| match event {
        Event::Lease(line) => line.change == LeaseChange::Granted && !granted.insert(line.lease),
        _ => false,
    })
}
