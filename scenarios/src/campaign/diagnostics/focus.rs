//! Determines when a run failed, and the focus: the period of the run that the report page shows in detail.

use jepsen_like::history::Micros;
use reports::When;

use crate::run::{Judged, Ran};

/// How much time the page shows before and after the events that prove a violation.
const MARGIN_US: Micros = 150_000;
/// How much time the page shows before a failure that cites no particular events. Only earlier events can explain such
/// a failure.
const BEFORE_US: Micros = 1_000_000;
/// If no failure has a timestamp, the page shows this much of the run's end in detail.
const END_US: Micros = 2_000_000;
/// The longest period that the page shows in detail. Over a longer period, the details would be too small to see.
const MAX_US: Micros = 3_000_000;
/// Replaces `MAX_US` for a failure that cites no particular events. Such a failure often took seconds to detect, and
/// its timeline has fewer shapes to show.
const MAX_WITHOUT_US: Micros = 6_000_000;

/// Returns the period from the first to the last event that proves a violation. Without such events, returns the period
/// of the first finding that has a timestamp.
pub(super) fn found(judged: &Judged, ran: &Ran) -> Option<When> {
    let mut times = judged.times.clone();
    for operation in &ran.history.operations().list {
        if judged.witnesses.contains(&operation.op) {
            times.push(operation.call);
            times.extend(operation.end);
        }
    }
    match (times.iter().min(), times.iter().max()) {
        (Some(first), Some(last)) => Some(When { began_us: *first, noticed_us: *last }),
        _ => judged.findings.iter().find_map(|finding| finding.when),
    }
}

/// Returns the start and end of the period that the page shows in detail, or `None` if the run has no findings. A
/// period that is too long is cut at its start, because the problem was noticed at its end.
pub(super) fn focus(judged: &Judged, found: Option<When>, end: Micros) -> Option<(Micros, Micros)> {
    let Some(When { began_us, noticed_us }) = found else {
        let is_wrong = !judged.findings.is_empty();
        return is_wrong.then_some((end.saturating_sub(END_US), end));
    };
    let has_witnesses = !judged.times.is_empty() || !judged.witnesses.is_empty();
    let (before, max) =
        if has_witnesses { (MARGIN_US, MAX_US) } else { (BEFORE_US, MAX_WITHOUT_US) };
    let last = (noticed_us + MARGIN_US).min(end.max(noticed_us));
    Some((began_us.saturating_sub(before).max(last.saturating_sub(max)), last))
}

#[cfg(test)]
mod tests {
    use reports::{Finding, Verdict};

    use super::*;

    const SECOND: Micros = 1_000_000;

    fn judged(findings: Vec<Finding>, times: Vec<Micros>) -> Judged {
        Judged {
            verdict: Verdict::Violation,
            findings,
            witnesses: Vec::new(),
            times,
            checked: 0,
            reached: Default::default(),
            statistics: Vec::new(),
        }
    }

    fn finding() -> Vec<Finding> {
        vec![Finding::new("availability", "nobody serves".to_owned())]
    }

    #[test]
    fn the_focus_covers_the_time_before_the_failure_was_noticed() {
        let focus = |began_us, noticed_us| {
            let found = Some(When { began_us, noticed_us });
            focus(&judged(finding(), Vec::new()), found, 60 * SECOND).expect("it was found")
        };
        assert_eq!(focus(9 * SECOND, 10 * SECOND), (8 * SECOND, 10_150_000));
        assert_eq!(focus(SECOND, 40 * SECOND), (34_150_000, 40_150_000));
        assert_eq!(focus(0, 60 * SECOND), (54 * SECOND, 60 * SECOND));
    }

    #[test]
    fn the_focus_surrounds_the_evidence_or_defaults_to_the_end_of_the_run() {
        let found = When { began_us: 5 * SECOND, noticed_us: 6 * SECOND };
        let times = vec![found.began_us, found.noticed_us];
        let near = focus(&judged(finding(), times), Some(found), 60 * SECOND);
        assert_eq!(near, Some((4_850_000, 6_150_000)));
        let end = |findings| focus(&judged(findings, Vec::new()), None, 60 * SECOND);
        assert_eq!(end(finding()), Some((58 * SECOND, 60 * SECOND)));
        assert_eq!(end(Vec::new()), None);
    }
}
