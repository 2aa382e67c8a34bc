//! Lists and prints scenarios.

use reports::Verdict;

use super::CommandError;
use super::screen::say;
use super::values::RunName;
use crate::campaign::{Planner, find, scripted};
use crate::script::with_seed;

pub(super) fn list() -> Result<Verdict, CommandError> {
    for planner in scripted()?.into_iter().chain([Planner::Swarm]) {
        say(&format!("{:<24} {}", planner.name(), planner.about()));
    }
    Ok(Verdict::Pass)
}

pub(super) fn show(RunName { scenario, seed }: &RunName) -> Result<Verdict, CommandError> {
    say(with_seed(&find(scenario)?.plan(*seed), *seed).trim_end());
    Ok(Verdict::Pass)
}
