//! Adds the result of `shrink` to report pages.

use std::fs;
use std::path::Path;

use reports::{Campaign, Run, Shrunk};

use super::CommandError;
use super::campaigns::write_report;

/// Adds `shrunk` to a campaign whose pages are in the subfolder for single runs.
pub(super) fn attach(campaign: &mut Campaign, shrunk: &Shrunk) {
    for diagnostics in runs(campaign).filter_map(|run| run.story.as_mut()) {
        diagnostics.shrunk =
            Some(Shrunk { script: format!("../{}", shrunk.script), ..shrunk.clone() });
    }
}

/// If the campaign in `folder` has a page for the original run, adds `shrunk` to that page.
pub(super) fn update_campaign(
    folder: &Path,
    original: &Run,
    shrunk: &Shrunk,
) -> Result<(), CommandError> {
    let saved = fs::read(folder.join("campaign.json")).unwrap_or_default();
    let Ok(mut campaign) = serde_json::from_slice::<Campaign>(&saved) else { return Ok(()) };
    let same = runs(&mut campaign)
        .find(|run| original.replay == run.replay && original.digest == run.digest);
    let Some(diagnostics) = same.and_then(|run| run.story.as_mut()) else { return Ok(()) };
    diagnostics.shrunk = Some(shrunk.clone());
    write_report(folder, &campaign).map(drop)
}

fn runs(campaign: &mut Campaign) -> impl Iterator<Item = &mut Run> {
    campaign.scenarios.iter_mut().flat_map(|scenario| &mut scenario.runs)
}
