//! Selects the failed runs that a report shows.

use crate::record::{Campaign, Run, Scenario, Verdict};

/// The maximum number of failed runs in a report. A longer list would not help the reader.
const SHOWN_MAX: usize = 300;

/// The selected runs with their scenarios, and the number of omitted runs.
pub(crate) struct Failed<'a> {
    pub(crate) shown: Vec<(&'a Scenario, &'a Run)>,
    pub(crate) left_out: usize,
}

/// Selects at most `SHOWN_MAX` failed runs. If there are more, prefers the runs that have a detail page.
pub(crate) fn failed(campaign: &Campaign) -> Failed<'_> {
    let of_each = campaign.scenarios.iter().flat_map(|scenario| {
        let failed = scenario.runs.iter().filter(|run| run.verdict != Verdict::Pass);
        failed.map(move |run| (scenario, run))
    });
    let mut shown: Vec<(&Scenario, &Run)> = of_each.collect();
    let all = shown.len();
    if all > SHOWN_MAX {
        shown.sort_by_key(|(_, run)| run.story.is_none());
        shown.truncate(SHOWN_MAX);
    }
    let left_out = all - shown.len();
    Failed { shown, left_out }
}
