//! Runs mutation tests: adds known bugs to a copy of the tree, one at a time, to measure how soon the simulator finds
//! them.
//!
//! A mutant is a patch file in `scenarios/mutants/`: a description of the real bug that it imitates, then the diff. A
//! line `run: NAME` in the description selects the scenario; the default is the swarm. The product contains no trace
//! of mutants.
//!
//! A mutant inside openraft is a patch of openraft's published source. Its paths start with `openraft/`. The program is
//! then built with a patched copy of that source.
//!
//! The copy of the tree is outside the workspace. Only changed files are written, so that the next mutant compiles
//! quickly.

mod build_cache;
mod compile_check;
mod copy;
mod openraft_source;
mod patch;
mod scoreboard;
mod seed_search;

use std::env;
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

pub use self::compile_check::Misfit;
pub use self::patch::Mutant;
pub use self::scoreboard::{Row, Scoreboard, median};
pub use self::seed_search::{Kill, Passed};
use crate::campaign;

/// The distance between the first seeds of a mutant's campaigns, so that their seed ranges do not overlap.
const CAMPAIGN_SEEDS: u64 = 1 << 20;

/// Selects the simulator with the features that `cargo test --workspace` enables. With other features, Cargo would
/// compile most dependencies again. Cargo includes the features of dev-dependencies only if a test is selected, so this
/// list names a small test that depends on no mutated package.
const CARGO_TARGETS: [&str; 5] = ["--workspace", "--bin", "scenarios", "--test", "srv_records"];

#[derive(Debug, thiserror::Error)]
pub enum MutantError {
    #[error("{path}: {source}")]
    File { path: PathBuf, source: io::Error },
    #[error("cannot run `{program}`: {source}")]
    Program { program: String, source: io::Error },
    #[error("`git ls-files` failed: {0}")]
    Git(String),
    #[error("unknown mutant `{name}`: there is no such file in {folder}")]
    Unknown { name: String, folder: PathBuf },
    #[error("the source of openraft cannot be found: {0}")]
    Upstream(String),
    #[error("another `mutants` command is running in this tree and holds {lock}")]
    Busy { lock: PathBuf },
    #[error("a campaign of the mutant left no records that can be read: {0}")]
    Records(String),
}

/// The seeds for testing a mutant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Trial {
    pub first: u64,
    /// The maximum number of seeds per campaign.
    pub seeds: u64,
    /// The number of campaigns, each with its own seeds.
    pub campaigns: u64,
}

/// The result of testing a mutant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fate {
    Killed(Vec<Kill>),
    /// A campaign ran all its seeds without detecting the mutant. The list holds the results of the earlier campaigns,
    /// which all detected it.
    Survived(Vec<Kill>),
    /// This seed also fails without the mutant.
    TreeFails(u64),
    /// The tree has changed, and the patch no longer applies.
    DoesNotApply(String),
    /// The patched tree does not compile.
    DoesNotBuild(String),
}

/// The copy of the tree in which mutants are built.
#[derive(Debug)]
pub struct Workshop {
    tree: PathBuf,
    copy: PathBuf,
    target: PathBuf,
    /// The lock file. While this handle is open, no other process can use the copy.
    _lock: fs::File,
}

type Result<T> = std::result::Result<T, MutantError>;

impl Workshop {
    /// Locks the scratch copy of the workspace. Fails with `Busy` if another process holds the lock.
    pub fn open() -> Result<Self> {
        let tree = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let tree = fs::canonicalize(&tree).map_err(|source| file(&tree, source))?;
        let mut hasher = DefaultHasher::new();
        tree.hash(&mut hasher);
        // The copy has the same path each time, because Cargo would rebuild everything under a new path.
        let copy = env::temp_dir().join(format!("detcd-mutants-{:016x}", hasher.finish()));
        let target = tree.join("target").join("mutant-builds");
        let path = copy.with_extension("lock");
        let lock = fs::File::create(&path).map_err(|source| file(&path, source))?;
        match lock.try_lock() {
            Ok(()) => Ok(Self { tree, copy, target, _lock: lock }),
            Err(fs::TryLockError::WouldBlock) => Err(MutantError::Busy { lock: path }),
            Err(fs::TryLockError::Error(source)) => Err(file(&path, source)),
        }
    }

    /// The mutants with these names, or all of them, sorted by name.
    pub fn mutants(&self, names: &[String]) -> Result<Vec<Mutant>> {
        let folder = self.tree.join("scenarios").join("mutants");
        let mut mutants = Vec::new();
        for entry in fs::read_dir(&folder).map_err(|source| file(&folder, source))? {
            let path = entry.map_err(|source| file(&folder, source))?.path();
            if path.extension().is_some_and(|extension| extension == "patch") {
                mutants.push(Mutant::read(path)?);
            }
        }
        mutants.sort_by(|one, other| one.name.cmp(&other.name));
        // A name may be shortened to its prefix: `r01` selects `r01-leader-acknowledges-before-sync`.
        let is = |mutant: &Mutant, name: &String| {
            mutant.name == *name || mutant.name.split('-').next() == Some(name)
        };
        for name in names {
            if !mutants.iter().any(|mutant| is(mutant, name)) {
                return Err(MutantError::Unknown { name: name.clone(), folder });
            }
        }
        mutants.retain(|mutant| names.is_empty() || names.iter().any(|name| is(mutant, name)));
        Ok(mutants)
    }

    /// Returns the reason if a patch does not apply to the tree or names an unknown scenario. Compiles nothing.
    pub fn obstacle(&self, mutant: &Mutant) -> Result<Option<String>> {
        // `git apply --check` writes nothing, so the tree itself can be used.
        let patch = mutant.path.to_string_lossy();
        let mut parts = vec![(self.tree.clone(), "--exclude")];
        if mutant.is_upstream {
            parts.push((self.upstream_alone()?, "--include"));
        }
        for (folder, filter) in parts {
            let filter = format!("{filter}={}/*", openraft_source::FOLDER);
            let applied = self.run_in(&folder, "git", &["apply", "--check", &filter, &patch])?;
            if !applied.status.success() {
                return Ok(Some(first_line(&applied)));
            }
        }
        Ok(campaign::find(&mutant.scenario).err().map(|error| error.to_string()))
    }

    /// Builds the mutant and runs the trial's campaigns, until one of them misses the mutant. After each detection,
    /// checks that the unpatched tree passes the same seeds. `passed` caches the results of those checks.
    pub fn try_out(&self, mutant: &Mutant, trial: &Trial, passed: &mut Passed) -> Result<Fate> {
        self.fresh(mutant.is_upstream)?;
        if let Some(why) = self.apply(mutant)? {
            return Ok(Fate::DoesNotApply(why));
        }
        if let Some(why) = self.cargo("build")? {
            return Ok(Fate::DoesNotBuild(why));
        }
        let mut kills = Vec::new();
        for campaign in 0..trial.campaigns {
            let first = trial.first.saturating_add(campaign * CAMPAIGN_SEEDS);
            let Some(kill) = self.hunt(mutant, first, trial.seeds)? else {
                return Ok(Fate::Survived(kills));
            };
            if let Some(seed) = self.tree_fails(mutant, first..kill.seed + 1, passed)? {
                return Ok(Fate::TreeFails(seed));
            }
            kills.push(kill);
        }
        Ok(Fate::Killed(kills))
    }

    /// Synchronises the copy with the tree, and adds the source of openraft if necessary.
    fn fresh(&self, with_upstream: bool) -> Result<()> {
        let sources = copy::make_like(&self.tree, &self.copy)?;
        build_cache::seed(&self.tree, &self.copy, &sources, &self.target)?;
        if with_upstream {
            openraft_source::copy(&self.upstream()?, &self.copy)?;
            openraft_source::take(&self.copy)?;
        }
        Ok(())
    }

    /// Patches the copy. If the patch does not apply, returns the reason and leaves the copy unchanged.
    fn apply(&self, mutant: &Mutant) -> Result<Option<String>> {
        let patch = mutant.path.to_string_lossy();
        let applied = self.run("git", &["apply", "--whitespace=nowarn", patch.as_ref()])?;
        Ok((!applied.status.success()).then(|| first_line(&applied)))
    }

    /// Runs `cargo build` or `cargo check` in the copy and returns the first error.
    fn cargo(&self, command: &str) -> Result<Option<String>> {
        let mut arguments = vec![command, "-q", "--message-format", "short"];
        arguments.extend(CARGO_TARGETS);
        let built = self.run("cargo", &arguments)?;
        Ok((!built.status.success()).then(|| first_error(&built)))
    }

    fn run(&self, program: &str, arguments: &[&str]) -> Result<Output> {
        self.run_in(&self.copy, program, arguments)
    }

    fn run_in(&self, folder: &Path, program: &str, arguments: &[&str]) -> Result<Output> {
        Command::new(program)
            .args(arguments)
            .current_dir(folder)
            .env("CARGO_TARGET_DIR", &self.target)
            // A mutant changes only a few functions, so an incremental build reuses most of the previous one.
            .env_remove("CARGO_INCREMENTAL")
            // Keeps `git apply` from using a repository in a parent folder of the copy.
            .env("GIT_CEILING_DIRECTORIES", env::temp_dir())
            .output()
            .map_err(|source| MutantError::Program { program: program.to_owned(), source })
    }

    /// The folder of openraft's source.
    fn upstream(&self) -> Result<PathBuf> {
        let arguments = ["metadata", "--format-version", "1", "--locked"];
        let told = self.run_in(&self.tree, "cargo", &arguments)?;
        if !told.status.success() {
            return Err(MutantError::Upstream(first_line(&told)));
        }
        openraft_source::find(&told.stdout)
    }

    /// Creates a folder with only a copy of openraft's source.
    fn upstream_alone(&self) -> Result<PathBuf> {
        let folder = self.copy.with_extension("upstream");
        openraft_source::copy(&self.upstream()?, &folder)?;
        Ok(folder)
    }
}

fn file(path: &Path, source: io::Error) -> MutantError {
    MutantError::File { path: path.to_owned(), source }
}

/// The first error in Cargo's short message format, with its location. Warnings are skipped, even if they contain the
/// word "error".
fn first_error(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr);
    let is_error = |line: &&str| line.contains(": error") || line.starts_with("error");
    text.lines().find(is_error).map_or_else(|| first_line(output), str::to_owned)
}

/// The first line of standard error that contains "error". If there is none, the first line.
fn first_line(output: &Output) -> String {
    let text = String::from_utf8_lossy(&output.stderr);
    text.lines()
        .find(|line| line.contains("error"))
        .or(text.lines().next())
        .unwrap_or("")
        .to_owned()
}
