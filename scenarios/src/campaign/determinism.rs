//! Checks determinism: repeats some runs of a campaign, which must produce the same events.

use std::panic::{self, AssertUnwindSafe};

use reports::{Campaign, Finding, MinimumCount, Run, Verdict};

use super::{Planner, invocation};
use crate::panics::Slot;
use crate::run::{Options, simulate};

/// One out of this many runs is repeated.
pub(super) const EVERY: usize = 20;

/// Reruns the seed and sets `run.repeats` to whether the event hashes match. A mismatch is a harness error. A run
/// aborted by a panic has no hash and is skipped.
pub(super) fn confirm(planner: &Planner, run: &mut Run) {
    if run.digest.is_empty() {
        return;
    }
    let again = digest(planner, run.seed);
    let is_same = again == run.digest;
    if !is_same {
        run.findings.push(differs(planner, run, &again));
        run.verdict = run.verdict.max(Verdict::HarnessError);
    }
    run.repeats = Some(is_same);
}

/// Returns the requirement that every rerun has the same events as its first run. `None` if nothing was rerun.
pub(super) fn minimum(campaign: &Campaign) -> Option<MinimumCount> {
    let answers: Vec<bool> = campaign.runs().filter_map(|run| run.repeats).collect();
    let name = "run twice, the same".to_owned();
    let reached = answers.iter().filter(|is_same| **is_same).count() as u64;
    Some(MinimumCount { name, reached, needed: answers.len() as u64 })
        .filter(|minimum| minimum.needed > 0)
}

/// The hash of a run's events, or the message of its panic.
fn digest(planner: &Planner, seed: u64) -> String {
    let slot = Slot::default();
    slot.enter();
    let options = Options { panics: Some(slot.clone()), ..Options::default() };
    let plan = planner.plan(seed);
    let attempt = panic::catch_unwind(AssertUnwindSafe(|| simulate(&plan, seed, &options).digest));
    Slot::leave();
    match attempt {
        Ok(digest) => digest.to_string(),
        Err(_) => format!("a panic: {}", slot.first().unwrap_or_default()),
    }
}

fn differs(planner: &Planner, run: &Run, again: &str) -> Finding {
    let (seed, name, first) = (run.seed, planner.name(), &run.digest);
    // A plain addition would overflow for the seed `u64::MAX`.
    let end = seed.saturating_add(1);
    Finding::new(
        "determinism",
        format!(
            "{name} seed {seed} is not deterministic: the first run gave {first}, and the second gave {again}; \
             `{} -- determinism --seeds {seed}..{end} {name}` shows the first event that differs",
            invocation()
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::{Details, run_one};

    #[test]
    fn a_rerun_with_different_events_is_a_harness_error() {
        let planner = crate::campaign::find("single-member").unwrap();
        let mut run = run_one(&planner, 3, &Details::default());
        confirm(&planner, &mut run);
        assert_eq!(run.repeats, Some(true));
        assert_eq!((run.verdict, run.findings.len()), (Verdict::Pass, 0));
        run.digest = "5 events 0123".to_owned();
        confirm(&planner, &mut run);
        assert_eq!(run.repeats, Some(false));
        assert_eq!(run.verdict, Verdict::HarnessError);
        let message = &run.findings[0].message;
        assert!(message.contains("determinism --seeds 3..4 single-member`"), "{message}");
        (run.digest, run.repeats) = (String::new(), None);
        confirm(&planner, &mut run);
        assert_eq!(run.repeats, None);
    }
}
