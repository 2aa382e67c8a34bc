//! Saves each result of a patch at once, as a line of JSON and in a table.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::patch::Mutant;
use super::search::{Fate, Kill, Trial};
use crate::error::{MutantError, Result};

/// The result of one mutant. [`Trial`] and [`Kill`] explain the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Row {
    pub mutant: String,
    pub stands_for: String,
    pub scenario: String,
    pub first: u64,
    pub campaigns: u64,
    pub seeds_max: u64,
    pub commit: Option<String>,
    /// `None` if every campaign found the mutant.
    pub trouble: Option<String>,
    /// False if the patch did not apply or compile, the tree failed without it, or a CPU limit ended the search.
    pub is_tried: bool,
    pub found_by: Vec<String>,
    pub seeds: Vec<u64>,
    pub simulated_us: u64,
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
        let found_by: BTreeSet<_> = kills.iter().map(|kill| kill.checker.clone()).collect();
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
            found_by: found_by.into_iter().collect(),
            seeds: kills.iter().map(|kill| kill.seeds).collect(),
            simulated_us: kills.iter().map(|kill| kill.simulated_us).sum(),
            wall_us: kills.iter().map(|kill| kill.wall_us).sum(),
        }
    }

    /// `None` if no seed found the mutant. Tests have no seeds.
    pub(super) fn median(&self) -> Option<u64> {
        median(self.seeds.clone()).filter(|seeds| *seeds > 0)
    }

    fn is_of(&self, trial: &Trial) -> bool {
        *trial == Trial { first: self.first, seeds: self.seeds_max, campaigns: self.campaigns }
    }

    fn cells(&self) -> String {
        let found_by = self.trouble.clone().unwrap_or_else(|| self.found_by.join(", "));
        let each: Vec<String> = self.seeds.iter().map(u64::to_string).collect();
        let seeds = self.median().map_or("-".to_owned(), |it| format!("{it} ({})", each.join(" ")));
        // An unescaped `|` would start a new column.
        let stands_for = self.stands_for.replace('|', "\\|");
        format!(
            "| `{}` | {stands_for} | {found_by} | {} | {seeds} | {} | {} |",
            self.mutant,
            self.scenario,
            self.simulated_us / 1_000_000,
            self.wall_us.div_ceil(1_000_000),
        )
    }
}

#[derive(Debug)]
pub struct Scoreboard {
    lines: PathBuf,
    rows: Vec<Row>,
    resumes: bool,
    file: fs::File,
}

impl Scoreboard {
    /// Opens the scoreboard in a folder. Its earlier rows stay in the table, but all mutants are tested again.
    pub fn open(folder: &Path) -> Result<Self> {
        fs::create_dir_all(folder).map_err(MutantError::at(folder))?;
        let lines = folder.join("mutants.jsonl");
        let opened = fs::File::options().create(true).read(true).append(true).open(&lines);
        let (mut file, mut text) = (opened.map_err(MutantError::at(&lines))?, Vec::new());
        file.read_to_end(&mut text).map_err(MutantError::at(&lines))?;
        // An interrupted process may have left half a line.
        if text.last().is_some_and(|last| *last != b'\n') {
            writeln!(file).map_err(MutantError::at(&lines))?;
        }
        let rows = text.split(|byte| *byte == b'\n').flat_map(serde_json::from_slice).collect();
        Ok(Self { lines, rows, resumes: false, file })
    }

    /// Opens the scoreboard in a folder. Mutants that already have a result for the same seeds are not tested again.
    pub fn resume(folder: &Path) -> Result<Self> {
        Ok(Self { resumes: true, ..Self::open(folder)? })
    }

    /// The latest killed or survived row for this mutant and exactly these seeds. Always `None` unless resuming.
    pub fn known(&self, mutant: &Mutant, trial: &Trial) -> Option<&Row> {
        let mut rows =
            self.rows.iter().filter(|row| self.resumes && row.is_tried && row.is_of(trial));
        rows.rfind(|row| row.mutant == mutant.name && row.scenario == mutant.scenario)
    }

    /// Adds a row and rewrites the table.
    pub fn add(&mut self, row: Row, trial: &Trial) -> Result<()> {
        let line = serde_json::to_string(&row).expect("a row has no maps") + "\n";
        self.file.write_all(line.as_bytes()).map_err(MutantError::at(&self.lines))?;
        self.rows.push(row);
        let path = self.table_path();
        fs::write(&path, self.table(trial)).map_err(MutantError::at(&path))
    }

    pub fn table_path(&self) -> PathBuf {
        self.lines.with_extension("md")
    }

    /// Shows the latest result of each mutant for the seeds of `trial`.
    fn table(&self, trial: &Trial) -> String {
        let own = self.rows.iter().filter(|row| row.is_of(trial));
        let rows: BTreeMap<_, _> = own.map(|row| (&row.mutant, row)).collect();
        let mut text = format!(
            "# Mutants: how soon known bugs are found\n\n\
             Seeds from {} on, {} campaigns of up to {} seeds each: the median, then every campaign.\n\
             Simulated and real seconds are those of all campaigns, up to the seed that found it, without building.\n\
             A seed that finds a mutant passes without it.\n\n",
            trial.first, trial.campaigns, trial.seeds
        );
        if let Some(middle) = median(rows.values().filter_map(|row| row.median()).collect()) {
            let (good, all) = (rows.values().filter(|it| it.trouble.is_none()).count(), rows.len());
            text += &format!("{good} of {all} are found, the median is {middle} seeds.\n\n");
        }
        text += "| Mutant | Stands for | Found by | Scenario | Seeds | Simulated s | Wall s |\n";
        text += "|---|---|---|---|---:|---:|---:|\n";
        text.extend(rows.values().map(|row| row.cells() + "\n"));
        text
    }
}

/// The median (the upper one for an even count); `None` if `numbers` is empty.
pub fn median(mut numbers: Vec<u64>) -> Option<u64> {
    numbers.sort_unstable();
    numbers.get(numbers.len() / 2).copied()
}
