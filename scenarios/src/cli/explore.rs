//! Implements the `explore` command.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use reports::{Verdict, grouped};

use super::arguments::Common;
use super::screen::{complain, say};
use super::timed_campaigns::first_seed;
use super::values::RunName;
use super::{CommandError, campaigns, signals};
use crate::explore::{Candidate, Explorer};
use crate::script::with_seed;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Searches until the first failure. Saves the failing plan as a script, and runs the script to write its page.
pub(super) fn explore(
    common: &Common,
    time: Duration,
    base: Option<&str>,
) -> Result<Verdict, CommandError> {
    let stop = signals::flag().map_err(CommandError::signals)?;
    let (start, first) = (Instant::now(), first_seed(base));
    let mut explorer = Explorer::new(first, Some(campaigns::PATIENCE));
    let progress = |it: &Explorer| {
        format!("{} runs, {} protocol states", grouped(it.runs()), grouped(it.states() as u64))
    };
    let mut shown = start;
    let Candidate { plan, seed } = loop {
        if let Some(failed) = explorer.round(campaigns::jobs(common)) {
            break failed;
        }
        if start.elapsed() >= time || stop.load(Ordering::Relaxed) {
            say(&format!("{}: {}", Verdict::Pass, progress(&explorer)));
            return Ok(Verdict::Pass);
        }
        if shown.elapsed() >= PROGRESS_INTERVAL {
            complain(&progress(&explorer));
            shown = Instant::now();
        }
    };
    say(&progress(&explorer));
    let name = format!("explored-{first}-{}.txt", explorer.runs());
    let scenario = campaigns::save_script(common, &name, &with_seed(&plan, seed))?;
    let verdict = campaigns::single(common, &RunName { scenario, seed }, 0)?;
    if verdict == Verdict::Violation {
        return Ok(verdict);
    }
    complain("the run failed in the search, and its script does not show a violation");
    Ok(Verdict::HarnessError)
}
