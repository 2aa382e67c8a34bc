//! Selects the failed runs that a report shows.

use crate::record::{Campaign, Run, Scenario, Verdict};

/// The maximum number of failed runs in a report. A longer list would not help the reader.
const SHOWN_MAX: usize = 300;

/// Selects at most `SHOWN_MAX` failed runs. If there are more, prefers the runs that have a detail page. Also returns
/// the number of omitted runs.
pub(crate) fn failed(campaign: &Campaign) -> (Vec<(&Scenario, &Run)>, usize) {
    let of_each = campaign.scenarios.iter().flat_map(|scenario| {
        let failed = scenario.runs.iter().filter(|run| run.verdict != Verdict::Pass);
        failed.map(move |run| (scenario, run))
    });
    let mut shown: Vec<(&Scenario, &Run)> = of_each.collect();
    let left_out = shown.len().saturating_sub(SHOWN_MAX);
    if left_out > 0 {
        shown.sort_by_key(|(_, run)| run.story.is_none());
        shown.truncate(SHOWN_MAX);
    }
    (shown, left_out)
}
