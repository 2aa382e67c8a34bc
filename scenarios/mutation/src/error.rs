//! Why a measurement fails.

use std::io;
use std::path::{Path, PathBuf};

pub(crate) type Result<T, E = MutantError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum MutantError {
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("{}: {reason}", path.display())]
    Malformed { path: PathBuf, reason: String },
    #[error("cannot run `{program}`: {source}")]
    Program { program: String, source: io::Error },
    #[error("`git ls-files` failed: {0}")]
    Git(String),
    #[error("the source of openraft cannot be found: {0}")]
    Upstream(String),
    #[error("the build failed, and no mutant explains that:\n{0}")]
    Build(String),
    #[error("another command uses the mutants of this tree and holds {lock}")]
    Busy { lock: PathBuf },
    #[error("the simulator left no records that can be read: {0}")]
    Records(String),
    #[error("{0}")]
    Scenario(String),
    #[error("unknown mutant `{name}`: there is no such file in {folder}")]
    Unknown { name: String, folder: PathBuf },
    #[error("there is no mutant `{0}`, or `--draw-from` excludes it; the report lists the ids")]
    UnknownId(String),
    #[error("the mutants `{0}` and `{1}` change the same code; search for them one by one")]
    Overlap(String, String),
    #[error("the mutant `{0}` does not compile")]
    BrokenMutant(String),
    #[error("the swarm found {found}% of the harmful mutants; --least asks for {least}%")]
    TooFew { found: usize, least: usize },
    #[error("seed {0} fails without a mutant; fix that first: cargo sim -- run swarm:{0}")]
    TreeFails(u64),
}

impl MutantError {
    pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::File { path: path.to_owned(), source }
    }

    pub(crate) fn malformed(path: &Path, reason: impl ToString) -> Self {
        Self::Malformed { path: path.to_owned(), reason: reason.to_string() }
    }
}
