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
