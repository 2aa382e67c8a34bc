//! Limits how many runs of a campaign keep their diagnostics (the timeline, tables and log for a report page). They are
//! large, and if the store is broken, every run has one.

/// The maximum number of runs with diagnostics per scenario. Failures of one scenario look alike, so a few are
/// enough.
const OF_ONE_MAX: usize = 5;
/// Once a campaign has this many runs with diagnostics, each further scenario keeps only one.
const OF_ALL_MAX: usize = 50;

/// Counts the runs with diagnostics that each scenario has kept so far.
#[derive(Debug, Clone, Default)]
pub struct DiagnosticsQuota {
    of_each: Vec<usize>,
}

impl DiagnosticsQuota {
    /// Whether this scenario may keep another detailed run report. If so, counts that report.
    pub fn admits(&mut self, scenario: usize) -> bool {
        let all: usize = self.of_each.iter().sum();
        if self.of_each.len() <= scenario {
            self.of_each.resize(scenario + 1, 0);
        }
        let of_one = &mut self.of_each[scenario];
        let is_kept = *of_one == 0 || (*of_one < OF_ONE_MAX && all < OF_ALL_MAX);
        *of_one += usize::from(is_kept);
        is_kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_scenario_keeps_only_one_diagnostics_after_the_total_limit() {
        let mut quota = DiagnosticsQuota::default();
        let mut kept = |scenario: usize| (0..9).filter(|_| quota.admits(scenario)).count();
        assert_eq!(kept(3), OF_ONE_MAX);
        assert_eq!(kept(0), OF_ONE_MAX);
        let all: usize = (4..40).map(&mut kept).sum();
        assert_eq!(all, OF_ALL_MAX - 2 * OF_ONE_MAX + 36 - (OF_ALL_MAX / OF_ONE_MAX - 2));
        assert_eq!(kept(40), 1);
    }
}
