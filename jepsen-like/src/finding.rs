//! Converts violations into findings for reports.

use reports::{Finding, When};

use crate::checker::Violation;
use crate::history::{History, Seconds};

/// Maximum number of lines of evidence in a finding.
const DETAILS_MAX: usize = 12;

pub fn finding(violation: &Violation, history: &History) -> Finding {
    let times = violation.times.iter().map(|time| format!("at {}", Seconds(time)));
    let operations = violation.operations.iter().map(|op| format!("operation {op}"));
    Finding {
        checker: format!("{} {}", violation.checker, violation.guarantee),
        rule: violation.rule().to_owned(),
        message: violation.message.clone(),
        details: operations.chain(times).take(DETAILS_MAX).collect(),
        when: when(violation, history),
    }
}

/// The key that sorts findings so that a cause precedes its consequences.
pub fn sort_time(finding: &Finding) -> u64 {
    let delay = match finding.checker.as_str() {
        // A panic is recorded just after the stop that it causes.
        "member failure" => 1_000,
        // These are dated at the last progress, which is before the violation that stopped it.
        "convergence SAME_END" | "watch LIVENESS" => u64::MAX,
        _ => 0,
    };
    finding.when.map_or(u64::MAX, |when| when.noticed_us.saturating_add(delay))
}

/// The period that covers all operations and times that the violation refers to.
fn when(violation: &Violation, history: &History) -> Option<When> {
    let mut times = violation.times.clone();
    let all = history.operations();
    for operation in all.list.iter().filter(|it| violation.operations.contains(&it.op)) {
        times.push(operation.call);
        times.extend(operation.end);
    }
    let (began_us, noticed_us) = (*times.iter().min()?, *times.iter().max()?);
    Some(When { began_us, noticed_us })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_is_listed_after_a_later_violation() {
        let rules =
            [("convergence", "SAME_END"), ("watch", "LIVENESS"), ("raft", "COMMITTED_KEPT")];
        let dated = |((checker, guarantee), time)| {
            let violation = Violation::new(checker, guarantee, String::new()).at(None, time);
            finding(&violation, &History::default())
        };
        let mut findings: Vec<_> = rules.into_iter().zip(1..).map(dated).collect();
        findings.sort_by_key(sort_time);
        assert_eq!(findings[0].checker, "raft COMMITTED_KEPT");
    }
}
