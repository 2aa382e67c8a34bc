//! Lists and prints scenarios.

use reports::Verdict;

use super::Trouble;
use super::screen::say;
use super::values::RunName;
use crate::campaign::{Subject, find, scripted};
use crate::script::with_seed;

pub(super) fn list() -> Result<Verdict, Trouble> {
    for subject in scripted()?.into_iter().chain([Subject::Swarm]) {
        say(&format!("{:<24} {}", subject.name(), subject.about()));
    }
    Ok(Verdict::Pass)
}

pub(super) fn show(RunName { scenario, seed }: &RunName) -> Result<Verdict, Trouble> {
    say(with_seed(&find(scenario)?.plan(*seed), *seed).trim_end());
    Ok(Verdict::Pass)
}
