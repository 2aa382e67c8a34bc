//! Saves the results of mutation tests, as lines of JSON and as a table.
//!
//! Each result is saved immediately, and the table is written again. An interrupted process therefore loses only the
//! result of the current mutant.

use std::fmt::Write as _;
use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::{Fate, Kill, Mutant, MutantError, Result, Trial, file};

/// The result of one mutant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    pub mutant: String,
    /// The bug that the mutant imitates.
    pub stands_for: String,
    pub scenario: String,
    /// The first seed of the first campaign.
    pub first: u64,
    /// The requested number of campaigns.
    pub campaigns: u64,
    /// The maximum number of seeds per campaign.
    pub seeds_max: u64,
    /// The commit of the tree, if known.
    pub commit: Option<String>,
    /// The reason why the test of the mutant failed. `None` if every campaign found the mutant.
    pub trouble: Option<String>,
    /// Whether the campaigns gave a result. False if the patch did not apply or compile, or if the unpatched tree
    /// failed.
    pub is_tried: bool,
    /// The checkers that found the mutant.
    pub found_by: Vec<String>,
    /// How many seeds each campaign needed to find the mutant.
    pub seeds: Vec<u64>,
    /// The simulated time of the runs counted in `seeds`, in microseconds.
    pub simulated_us: u64,
    /// The real time of the runs counted in `seeds`, in microseconds, without the build.
    pub wall_us: u64,
}

impl Row {
    pub fn new(mutant: &Mutant, trial: &Trial, commit: Option<String>, fate: &Fate) -> Self {
        let (kills, trouble): (&[Kill], _) = match fate {
            Fate::Killed(kills) => (kills, None),
            Fate::Survived(kills) => (kills, Some("SURVIVED".to_owned())),
            Fate::TreeFails(seed) => (&[], Some(format!("TREE FAILS with seed {seed}"))),
            Fate::DoesNotApply(_) => (&[], Some("DOES NOT APPLY".to_owned())),
            Fate::DoesNotBuild(_) => (&[], Some("DOES NOT BUILD".to_owned())),
        };
        let mut found_by: Vec<String> = kills.iter().map(|kill| kill.checker.clone()).collect();
        found_by.sort();
        found_by.dedup();
        Self {
            mutant: mutant.name.clone(),
            stands_for: mutant.stands_for.clone(),
            scenario: mutant.scenario.clone(),
            first: trial.first,
            campaigns: trial.campaigns,
            seeds_max: trial.seeds,
            commit,
            trouble,
            is_tried: matches!(fate, Fate::Killed(_) | Fate::Survived(_)),
            found_by,
            seeds: kills.iter().map(|kill| kill.seeds).collect(),
            simulated_us: kills.iter().map(|kill| kill.simulated_us).sum(),
            wall_us: kills.iter().map(|kill| kill.wall_us).sum(),
        }
    }

    fn is_of(&self, trial: &Trial) -> bool {
        *trial == Trial { first: self.first, seeds: self.seeds_max, campaigns: self.campaigns }
    }

    fn cells(&self) -> String {
        let found_by = self.trouble.clone().unwrap_or_else(|| self.found_by.join(", "));
        let each: Vec<String> = self.seeds.iter().map(u64::to_string).collect();
        let seeds = match median(self.seeds.clone()) {
            Some(middle) => format!("{middle} ({})", each.join(" ")),
            None => "-".to_owned(),
        };
        // An unescaped `|` would start a new column.
        let stands_for = self.stands_for.replace('|', "\\|");
        format!(
            "| `{}` | {stands_for} | {found_by} | {} | {seeds} | {} | {} |",
            self.mutant,
            self.scenario,
            self.simulated_us / 1_000_000,
            self.wall_us.div_ceil(1_000_000)
        )
    }
}

#[derive(Debug)]
pub struct Scoreboard {
    lines: PathBuf,
    rows: Vec<Row>,
    /// Whether existing results are reused.
    resumes: bool,
    /// Whether an interrupted process left an incomplete last line. If so, the next row is written after a line break.
    is_torn: bool,
}

impl Scoreboard {
    /// Opens the scoreboard in a folder. Its earlier rows stay in the table, but all mutants are tested again.
    pub fn open(folder: &Path) -> Result<Self> {
        fs::create_dir_all(folder).map_err(|source| file(folder, source))?;
        let lines = folder.join("mutants.jsonl");
        let text = match fs::read_to_string(&lines) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            Err(error) => return Err(file(&lines, error)),
        };
        let rows = text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
        let is_torn = !text.is_empty() && !text.ends_with('\n');
        Ok(Self { lines, rows, resumes: false, is_torn })
    }

    /// Opens the scoreboard in a folder. Mutants that already have a result for the same seeds are not tested again.
    pub fn resume(folder: &Path) -> Result<Self> {
        Ok(Self { resumes: true, ..Self::open(folder)? })
    }

    /// The latest killed or survived row for this mutant and exactly these seeds. Always `None` unless resuming.
    pub fn known(&self, mutant: &Mutant, trial: &Trial) -> Option<&Row> {
        let mut rows = self.rows.iter().rev().filter(|_| self.resumes);
        rows.find(|row| {
            row.mutant == mutant.name
                && row.scenario == mutant.scenario
                && row.is_of(trial)
                && row.is_tried
        })
    }

    /// Adds a row and rewrites the table.
    pub fn add(&mut self, row: Row, trial: &Trial) -> Result<()> {
        let line =
            serde_json::to_string(&row).map_err(|error| MutantError::Records(error.to_string()))?;
        let line = if self.is_torn { format!("\n{line}\n") } else { format!("{line}\n") };
        self.is_torn = false;
        fs::File::options()
            .create(true)
            .append(true)
            .open(&self.lines)
            .and_then(|mut lines| lines.write_all(line.as_bytes()))
            .map_err(|source| file(&self.lines, source))?;
        self.rows.push(row);
        let path = self.table_path();
        fs::write(&path, self.table(trial)).map_err(|source| file(&path, source))
    }

    pub fn table_path(&self) -> PathBuf {
        self.lines.with_extension("md")
    }

    /// The latest result of each mutant that was tested with the seeds of `trial`.
    fn rows(&self, trial: &Trial) -> Vec<&Row> {
        let mut rows: Vec<&Row> = self.rows.iter().rev().filter(|row| row.is_of(trial)).collect();
        // The rows are in reverse order and the sort is stable, so the last row of each mutant comes first and is kept.
        rows.sort_by(|one, other| one.mutant.cmp(&other.mutant));
        rows.dedup_by(|one, other| one.mutant == other.mutant);
        rows
    }

    fn table(&self, trial: &Trial) -> String {
        let rows = self.rows(trial);
        let medians = rows.iter().filter_map(|row| median(row.seeds.clone())).collect();
        let mut text = format!(
            "# Mutants: how soon known bugs are found\n\n\
             Seeds from {} on, {} campaigns of up to {} seeds each: the median, then every campaign.\n\
             Simulated and real seconds are those of all campaigns, up to the seed that found it, without building.\n\
             The tree without the mutant passes all those seeds, where a row does not say otherwise.\n\n",
            trial.first, trial.campaigns, trial.seeds
        );
        if let Some(middle) = median(medians) {
            let bad = rows.iter().filter(|row| row.trouble.is_some()).count();
            let good = rows.len() - bad;
            writeln!(text, "{good} of {} are found, the median is {middle} seeds.\n", rows.len())
                .expect("writing to a String does not fail");
        }
        text.push_str(
            "| Mutant | Stands for | Found by | Scenario | Seeds | Simulated s | Wall s |\n",
        );
        text.push_str("|---|---|---|---|---:|---:|---:|\n");
        for row in rows {
            writeln!(text, "{}", row.cells()).expect("writing to a String does not fail");
        }
        text
    }
}

/// The median (the upper one for an even count); `None` if `numbers` is empty.
pub fn median(mut numbers: Vec<u64>) -> Option<u64> {
    numbers.sort_unstable();
    numbers.get(numbers.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::median;

    #[test]
    fn a_median_is_in_the_middle() {
        assert_eq!(median(vec![9, 1, 4]), Some(4));
        assert_eq!(median(vec![4, 1]), Some(4));
        assert_eq!(median(Vec::new()), None);
    }
}
