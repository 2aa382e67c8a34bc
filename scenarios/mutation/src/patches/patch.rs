//! Reads and applies the file of a mutant: the description of a bug, then the diff that adds the bug.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::switches;
use crate::build::Edit;
use crate::error::{MutantError, Result};
use crate::simulator::SWARM;
use crate::tree::{self, Files};
use crate::workshop::Workshop;

const FOLDER: &str = "scenarios/mutants";
/// Begins the line of a description that names tests.
pub(super) const TEST: &str = "test:";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mutant {
    /// The file name without its extension.
    pub name: String,
    /// The scenario that must find the mutant, or the line `test: PACKAGE [FILTER]`.
    pub scenario: String,
    /// The first line of the description.
    pub stands_for: String,
    path: PathBuf,
    files: Vec<String>,
}

/// Why a patch cannot be used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Misfit {
    /// The tree has changed, and the patch no longer applies.
    DoesNotApply(String),
    /// The patch does not compile, or no switch can turn it off.
    DoesNotBuild(String),
}

impl Mutant {
    pub fn read(path: PathBuf) -> Result<Self> {
        let text = fs::read_to_string(&path).map_err(MutantError::at(&path))?;
        let is_diff = |line: &str| line.starts_with("diff ") || line.starts_with("--- ");
        let description = text.lines().take_while(|line| !is_diff(line)).map(str::trim);
        let test = description.clone().find(|line| line.starts_with(TEST));
        let run = description.clone().find_map(|line| line.strip_prefix("run:"));
        let files = text.lines().filter_map(|line| line.strip_prefix("+++ b/")?.split('\t').next());
        Ok(Self {
            name: path.file_stem().unwrap_or_default().to_string_lossy().into_owned(),
            scenario: test.or(run).unwrap_or(SWARM).trim().to_owned(),
            stands_for: description.clone().find(|it| !it.is_empty()).unwrap_or("").to_owned(),
            files: files.map(str::to_owned).collect(),
            path: std::path::absolute(&path).map_err(MutantError::at(&path))?,
        })
    }

    /// The number of the mutant's switch.
    pub(crate) fn id(&self) -> u32 {
        super::command::base_seed(&self.name) as u32
    }
}

/// The patches of the tree and of further folders, sorted by name.
pub(crate) fn read_all(tree: &Path, further: &[PathBuf]) -> Result<Vec<Mutant>> {
    let mut mutants = Vec::new();
    for folder in further.iter().chain([&tree.join(FOLDER)]) {
        let entries = fs::read_dir(folder).map_err(MutantError::at(folder))?;
        for path in entries.flatten().map(|entry| entry.path()) {
            if path.extension().is_some_and(|extension| extension == "patch") {
                mutants.push(Mutant::read(path)?);
            }
        }
    }
    mutants.sort_by(|one, other| one.name.cmp(&other.name));
    match mutants.windows(2).find(|pair| pair[0].name == pair[1].name) {
        Some(pair) => Err(MutantError::malformed(&pair[0].path, "another patch has this name")),
        None => Ok(mutants),
    }
}

impl Workshop {
    /// The mutants with these names, or all of them. `r01` selects `r01-leader-acknowledges-before-sync`.
    pub fn mutants(&self, names: &[String]) -> Result<Vec<Mutant>> {
        let is = |mutant: &Mutant, name: &String| {
            mutant.name == *name || mutant.name.split('-').next() == Some(name)
        };
        if let Some(name) = names.iter().find(|name| !self.patches.iter().any(|it| is(it, name))) {
            let (name, folder) = (name.clone(), self.tree.join(FOLDER));
            return Err(MutantError::Unknown { name, folder });
        }
        let is_named = |it: &&Mutant| names.is_empty() || names.iter().any(|name| is(it, name));
        Ok(self.patches.iter().filter(is_named).cloned().collect())
    }

    /// Returns the reason if a patch does not apply or cannot become a switch. Compiles nothing.
    pub fn obstacle(&self, mutant: &Mutant) -> Result<Option<String>> {
        let misfit = self.convert(mutant)?.err();
        Ok(misfit.map(|(Misfit::DoesNotApply(why) | Misfit::DoesNotBuild(why))| why))
    }

    /// Returns the mutants that do not apply or pass `cargo check`, with the reasons.
    pub fn misfits<'m>(&self, mutants: &[&'m Mutant]) -> Result<Vec<(&'m Mutant, Misfit)>> {
        let all = self.compile("check")?;
        Ok(mutants.iter().filter_map(|it| Some((*it, all.get(&it.id())?.clone()))).collect())
    }

    pub(crate) fn convert(&self, mutant: &Mutant) -> Result<Result<Vec<Edit>, Misfit>> {
        let scratch = self.folder.join("patched");
        let original = |file: &String| Some((file.clone(), self.files.get(file)?.clone()));
        let originals: Files = mutant.files.iter().filter_map(original).collect();
        fs::create_dir_all(&scratch).map_err(MutantError::at(&scratch))?;
        tree::write(&originals, &scratch)?;
        let mut git = Command::new("git");
        git.args(["apply", "--whitespace=nowarn"]).arg(&mutant.path).current_dir(&scratch);
        // In a repository, git would skip the paths outside the current folder.
        if let Err(why) = tree::stdout(git.env("GIT_CEILING_DIRECTORIES", &self.folder))? {
            return Ok(Err(Misfit::DoesNotApply(why)));
        }
        let mut edits = Vec::new();
        for file in &mutant.files {
            let old = String::from_utf8_lossy(originals.get(file).map_or(&[], Vec::as_slice));
            let new = fs::read_to_string(scratch.join(file)).map_err(MutantError::at(&scratch))?;
            match switches::edits(mutant.id(), file, &old, &new) {
                Ok(own) => edits.extend(own),
                Err(why) => return Ok(Err(Misfit::DoesNotBuild(format!("{file}: {why}")))),
            }
        }
        Ok(Ok(edits))
    }
}
