//! Counts the planned steps that a campaign skipped, such as killing a member that was already down.

use std::collections::BTreeMap;

use crate::record::Campaign;

/// How often steps of one kind were skipped for the same reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SparedSteps {
    pub kind: String,
    /// The reason, with `N` in place of every number.
    pub reason: String,
    pub runs: u64,
    pub times: u64,
}

/// Sums up the skipped steps of all runs, sorted by kind and then by frequency.
pub fn spared_steps(campaign: &Campaign) -> Vec<SparedSteps> {
    let mut sums: BTreeMap<(&str, String), (u64, u64)> = BTreeMap::new();
    for run in campaign.runs() {
        let mut here: BTreeMap<(&str, String), u64> = BTreeMap::new();
        for (kind, reasons) in &run.spared {
            for (reason, times) in reasons {
                *here.entry((kind, general(reason))).or_default() += times;
            }
        }
        for (key, times) in here {
            let sum = sums.entry(key).or_default();
            *sum = (sum.0 + 1, sum.1 + times);
        }
    }
    let steps = |((kind, reason), (runs, times)): ((&str, String), (u64, u64))| SparedSteps {
        kind: kind.to_owned(),
        reason,
        runs,
        times,
    };
    let mut all: Vec<SparedSteps> = sums.into_iter().map(steps).collect();
    all.sort_by(|one, other| one.kind.cmp(&other.kind).then(other.times.cmp(&one.times)));
    all
}

/// Replaces every number by `N`, so that the same reason for different members is counted once.
fn general(reason: &str) -> String {
    let mut out = String::with_capacity(reason.len());
    for letter in reason.chars() {
        match letter {
            '0'..='9' if out.ends_with('N') => {}
            '0'..='9' => out.push('N'),
            other => out.push(other),
        }
    }
    out
}
