//! Turns the checkers' verdicts on a round into findings.

use std::fs::File;
use std::io::{self, BufWriter};
use std::path::Path;

use jepsen_like::checker::Verdict;
use jepsen_like::finding;
use jepsen_like::history::Writer;
use jepsen_like::workload::Round;
use reports::{Finding, When, micros};

/// Checkers whose inconclusive verdict on a round is ignored. `convergence` and `raft` need internal events that real
/// servers do not report. `validity` demands a minimum of load, which is checked for the whole run instead.
const NOT_PER_ROUND: [&str; 3] = ["convergence", "raft", "validity"];

pub(super) struct Judged {
    pub(super) findings: Vec<Finding>,
    pub(super) undecided: Option<Finding>,
}

/// Runs the checkers on one round of the test. If the round fails or is inconclusive, saves its history to `file`, so
/// that `cargo sim -- judge` can check it again.
pub(super) fn judge(round: &Round, file: &Path) -> Judged {
    let missed = round.missed.iter().map(|missed| {
        let when = When { began_us: micros(missed.since), noticed_us: micros(missed.until) };
        let rule = "A cluster without faults serves requests and watches, and lets leases expire."
            .to_owned();
        Finding { rule, when: Some(when), ..Finding::new("availability", missed.what.clone()) }
    });
    let report = round.judge();
    let violations = report.violations().map(|violation| finding(violation, &round.history));
    let mut findings: Vec<Finding> = missed.chain(violations).collect();
    let mut undecided = undecided(&report.verdicts);
    if !findings.is_empty() || undecided.is_some() {
        let line = match save(round, file) {
            Ok(()) => format!("history: {}", file.display()),
            Err(error) => format!("the history cannot be written to {}: {error}", file.display()),
        };
        findings
            .iter_mut()
            .chain(&mut undecided)
            .for_each(|finding| finding.details.push(line.clone()));
    }
    Judged { findings, undecided }
}

fn undecided(verdicts: &[(&str, Verdict)]) -> Option<Finding> {
    verdicts.iter().find_map(|(checker, verdict)| match verdict {
        Verdict::Inconclusive { reason } if !NOT_PER_ROUND.contains(checker) => Some(Finding::new(
            "run validity",
            format!("the {checker} checker could not decide: {reason}"),
        )),
        _ => None,
    })
}

fn save(round: &Round, file: &Path) -> io::Result<()> {
    let mut writer = Writer::new(BufWriter::new(File::create(file)?));
    writer.write_all(&round.history)?;
    writer.finish().map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checker_that_gives_up_leaves_the_round_undecided() {
        let good = [("watch", Verdict::Pass), ("raft", Verdict::inconclusive("no events"))];
        assert!(undecided(&good).is_none());
        let found = undecided(&[("watch", Verdict::inconclusive("no log"))]).unwrap();
        assert_eq!(found.message, "the watch checker could not decide: no log");
    }
}
