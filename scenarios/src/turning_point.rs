//! Finds the moment at which a failure became inevitable.
//!
//! The run is repeated up to a moment, and continues from there with other random choices. If all repetitions still
//! fail, the cause lies before that moment. A binary search finds the earliest such moment.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::campaign;
use crate::run::Branch;

/// A failure counts as inevitable if it survives this many branches.
pub(crate) const BRANCHES: u64 = 8;
/// The search ends when it has narrowed the moment down to this time.
const PRECISION: Duration = Duration::from_millis(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TurningPoint {
    /// The last moment from which a branch avoided the failure. `None` if no branch did.
    pub(crate) avoidable: Option<Duration>,
    pub(crate) inevitable: Duration,
    /// For each tested moment, the number of branches that failed and the number that ran.
    pub(crate) trials: BTreeMap<Duration, (u64, u64)>,
}

impl TurningPoint {
    /// False if the search ended early.
    pub(crate) fn is_precise(&self) -> bool {
        self.inevitable - self.avoidable.unwrap_or_default() <= PRECISION
    }
}

pub(crate) struct Search<'a> {
    pub(crate) jobs: usize,
    /// Whether a branch has the same finding as the run.
    pub(crate) fails: &'a (dyn Fn(Branch) -> bool + Sync),
    /// Once this returns true, no further moment is tested.
    pub(crate) is_over: &'a dyn Fn() -> bool,
}

impl Search<'_> {
    /// `noticed` is the time of the finding.
    pub(crate) fn find(&self, noticed: Duration) -> TurningPoint {
        let mut found =
            TurningPoint { avoidable: None, inevitable: noticed, trials: BTreeMap::new() };
        let mut at = Duration::ZERO;
        loop {
            let (failed, ran) = self.trial(at);
            found.trials.insert(at, (failed, ran));
            if failed == ran {
                found.inevitable = at
            } else {
                found.avoidable = Some(at)
            }
            let from = found.avoidable.unwrap_or_default();
            if found.is_precise() || (self.is_over)() {
                return found;
            }
            at = Duration::from_millis(((from + found.inevitable) / 2).as_millis() as u64);
        }
    }

    /// Runs branches in pairs, until one avoids the failure. The result does not depend on `jobs`.
    fn trial(&self, at: Duration) -> (u64, u64) {
        let (mut failed, mut ran) = (0, 0);
        while failed == ran && ran < BRANCHES {
            let pair = (ran..ran + 2).map(|number| Branch { at, number });
            campaign::for_each(self.jobs, pair, self.fails, |_, fails| failed += u64::from(fails));
            ran += 2;
        }
        (failed, ran)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(fails: impl Fn(Branch) -> bool + Sync) -> TurningPoint {
        Search { jobs: 2, fails: &fails, is_over: &|| false }.find(Duration::from_secs(9))
    }

    #[test]
    fn a_failure_that_is_only_likely_is_not_inevitable() {
        let cause = Duration::from_micros(1_234_500);
        let found = find(|Branch { at, number }| at > cause || number != 5);
        let avoidable = found.avoidable.unwrap();
        assert!(avoidable <= cause && cause < found.inevitable, "{found:?}");
        assert!(found.inevitable - avoidable <= PRECISION);
        assert_eq!(found.trials[&avoidable], (5, 6));
    }

    #[test]
    fn a_failure_of_every_branch_is_inevitable_from_the_start() {
        let trials = [(Duration::ZERO, (BRANCHES, BRANCHES))].into();
        let expected = TurningPoint { avoidable: None, inevitable: Duration::ZERO, trials };
        assert_eq!(find(|_| true), expected);
    }
}
