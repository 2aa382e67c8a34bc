//! Keeps the results of searches, and writes the report.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::mutant::{Half, Mutant};
use super::search::Fate;
use crate::error::MutantError as Error;

const HALVES: [(Half, &str); 2] = [(Half::Tuning, "tuning"), (Half::HeldOut, "held-out")];

#[derive(Default)]
struct Score {
    found: usize,
    /// Part of `found`.
    stuck: usize,
    harmless: usize,
    blind: usize,
}

impl Score {
    fn percent(&self) -> Option<usize> {
        (100 * self.found).checked_div(self.found + self.blind)
    }
}

/// Both maps use the names of mutants as keys.
pub(crate) struct Results {
    folder: PathBuf,
    fates: BTreeMap<String, Fate>,
    /// Why a mutant breaks no promise.
    harmless: BTreeMap<String, String>,
}

impl Results {
    pub(crate) fn open(tree: &Path, folder: &Path) -> Result<Self, Error> {
        let path = folder.join("results.json");
        let json = if path.exists() { fs::read(&path) } else { Ok(b"{}".to_vec()) };
        let fates = serde_json::from_slice(&json.map_err(Error::at(&path))?)
            .map_err(|error| Error::malformed(&path, error))?;
        let path = tree.join("scenarios/mutation/harmless.txt");
        let text = fs::read_to_string(&path).map_err(Error::at(&path))?;
        let harmless = reasons(&text).map_err(|reason| Error::malformed(&path, reason))?;
        Ok(Self { folder: folder.to_owned(), fates, harmless })
    }

    pub(crate) fn is_found(&self, mutant: &Mutant) -> bool {
        self.fates.get(&mutant.name()).is_some_and(Fate::is_found)
    }

    pub(crate) fn is_harmless(&self, mutant: &Mutant) -> bool {
        !self.is_found(mutant) && self.harmless.contains_key(&mutant.name())
    }

    pub(crate) fn add(&mut self, mutant: &Mutant, fate: Fate) -> Result<(), Error> {
        self.fates.insert(mutant.name(), fate);
        let path = self.folder.join("results.json");
        let json = serde_json::to_vec(&self.fates).expect("the keys are text");
        fs::write(&path, json).map_err(Error::at(&path))
    }

    pub(crate) fn clear(&mut self) {
        self.fates.clear();
    }

    /// The share of harmful mutants that were found, in the half where it is lower.
    pub(crate) fn lowest_percent(&self, mutants: &[Mutant]) -> Option<usize> {
        HALVES.iter().filter_map(|(half, _)| self.score(mutants, *half).percent()).min()
    }

    fn score(&self, mutants: &[Mutant], half: Half) -> Score {
        let mut score = Score::default();
        for mutant in mutants.iter().filter(|mutant| mutant.half() == half) {
            let Some(fate) = self.fates.get(&mutant.name()) else { continue };
            score.stuck += usize::from(*fate == Fate::Stuck);
            match (fate.is_found(), self.is_harmless(mutant)) {
                (true, _) => score.found += 1,
                (false, true) => score.harmless += 1,
                (false, false) => score.blind += 1,
            }
        }
        score
    }

    /// Returns the table of totals, and the path of the report.
    pub(crate) fn write_report(&self, mutants: &[Mutant]) -> Result<(String, PathBuf), Error> {
        let mut tried: Vec<&Mutant> =
            mutants.iter().filter(|mutant| self.fates.contains_key(&mutant.name())).collect();
        tried.sort_by_key(|mutant| (&mutant.file, mutant.line));
        let mut totals = "| half | mutants | found | of these by a hang | harmless | blind spots | harmful ones found |\n\
                          |---|---:|---:|---:|---:|---:|---:|\n"
            .to_owned();
        let mut lists = String::new();
        for (half, name) in HALVES {
            let own = || tried.iter().filter(move |mutant| mutant.half() == half);
            let score = self.score(mutants, half);
            let percent = score.percent().map_or_else(String::new, |it| format!("{it}%"));
            let Score { found, stuck, harmless, blind } = score;
            let all = found + harmless + blind;
            if all == 0 {
                continue;
            }
            totals += &format!(
                "| {name} | {all} | {found} | {stuck} | {harmless} | {blind} | {percent} |\n"
            );
            lists += &format!("\n## The {name} half\n\n| id | place | change | result |\n");
            lists += "|---|---|---|---|\n";
            lists.extend(own().map(|mutant| self.row(mutant)));
        }
        let path = self.folder.join("report.md");
        fs::write(&path, format!("# Mutants\n\n{totals}{lists}")).map_err(Error::at(&path))?;
        Ok((totals, path))
    }

    fn row(&self, mutant: &Mutant) -> String {
        let name = mutant.name();
        let mut result = self.fates[&name].to_string();
        if self.is_harmless(mutant) {
            result += &format!("; harmless: {}", self.harmless[&name]);
        }
        let cells = [name, mutant.place(), mutant.change.clone(), result];
        format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|")).join(" | "))
    }
}

/// Reads lines that hold a mutant's name and a reason. Lines that begin with `#` are comments.
fn reasons(text: &str) -> Result<BTreeMap<String, String>, String> {
    let lines = text.trim_start_matches('\u{feff}').lines().map(str::trim).zip(1..);
    let entries = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
    let entry = |(line, number): (&str, u32)| {
        let (name, reason) = line.split_once(char::is_whitespace).unwrap_or_default();
        let id = u32::from_str_radix(name, 16)
            .map_err(|_| format!("line {number} must hold the id of a mutant and a reason"))?;
        Ok((format!("{id:08x}"), reason.trim().to_owned()))
    };
    entries.map(entry).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_are_read_as_people_save_them() {
        let read = reasons("\u{feff}# ids\r\n\r\n00AB12CD\tonly slower \r\n").unwrap();
        assert_eq!(read, [("00ab12cd".to_owned(), "only slower".to_owned())].into());
    }

    #[test]
    fn a_mutant_is_not_harmless_without_a_reason() {
        let error = reasons("# ids\n00ab12cd\n").unwrap_err();
        assert_eq!(error, "line 2 must hold the id of a mutant and a reason");
    }
}
