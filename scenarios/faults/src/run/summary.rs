//! Groups and ranks the findings of a campaign, and tells which checks had a chance.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use reports::{Finding, Verdict};

use super::trial::Trial;

const GROUPS_SHOWN: usize = 10;
const SEEDS_SHOWN: usize = 5;

#[derive(Default)]
pub(super) struct Summary {
    of_client: Groups,
    of_command: Groups,
    /// For each check, the number of runs in which it had a chance.
    chances: BTreeMap<&'static str, usize>,
}

/// The first finding of each kind, and the seeds with such a finding.
#[derive(Default)]
struct Groups(BTreeMap<(String, String), (Finding, Vec<u64>)>);

impl Summary {
    pub(super) fn add(&mut self, trial: &Trial) {
        for (check, had_chance) in &trial.chances {
            *self.chances.entry(check).or_default() += usize::from(*had_chance);
        }
        if trial.verdict != Verdict::Violation {
            return;
        }
        match trial.client_findings {
            0 => self.of_command.add(trial.seed, &trial.findings),
            count => self.of_client.add(trial.seed, &trial.findings[..count]),
        }
    }

    pub(super) fn print(&self) {
        self.of_client.print("findings about the client:");
        self.of_command
            .print("failed commands where no check fired; their tests may expect a healthy etcd:");
        let (had, lacked): (Vec<_>, Vec<_>) = self.chances.iter().partition(|(_, runs)| **runs > 0);
        if !had.is_empty() {
            let counts = had.iter().map(|(name, runs)| format!("{name} {runs}"));
            say!("runs in which a check had a chance: {}", Vec::from_iter(counts).join(", "));
        }
        if !lacked.is_empty() {
            let names = Vec::from_iter(lacked.iter().map(|(name, _)| **name));
            say!("checks without a chance: {}", names.join(", "));
        }
    }
}

impl Groups {
    fn add(&mut self, seed: u64, findings: &[Finding]) {
        for finding in findings {
            let kind = (finding.checker.clone(), without_numbers(&finding.message));
            let (_, seeds) = self.0.entry(kind).or_insert_with(|| (finding.clone(), Vec::new()));
            if seeds.last() != Some(&seed) {
                seeds.push(seed);
            }
        }
    }

    fn print(&self, title: &str) {
        let mut groups = Vec::from_iter(self.0.values().cloned());
        if groups.is_empty() {
            return;
        }
        say!("{title}");
        groups.sort_by_key(|(_, seeds)| Reverse(seeds.len()));
        for (finding, seeds) in groups.iter_mut().take(GROUPS_SHOWN) {
            seeds.sort_unstable();
            let shown =
                Vec::from_iter(seeds.iter().take(SEEDS_SHOWN).map(u64::to_string)).join(", ");
            let more = if seeds.len() > SEEDS_SHOWN { ", ..." } else { "" };
            say!(
                "  {} × {}: {} (seeds {shown}{more})",
                seeds.len(),
                finding.checker,
                finding.message
            );
        }
        if groups.len() > GROUPS_SHOWN {
            say!("  and {} rarer kinds", groups.len() - GROUPS_SHOWN);
        }
    }
}

/// Drops the words that differ between seeds, such as revisions and lease ids.
fn without_numbers(message: &str) -> String {
    let words = message.split(|it: char| !it.is_alphanumeric());
    let is_id = |word: &str| {
        word.contains(|it: char| it.is_ascii_digit()) || !word.contains(char::is_lowercase)
    };
    words.filter(|word| !is_id(word)).collect()
}
