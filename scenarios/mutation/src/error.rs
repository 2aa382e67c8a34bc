//! Why a measurement fails.

use std::io;
use std::path::{Path, PathBuf};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    #[error("{}: {reason}", path.display())]
    Malformed { path: PathBuf, reason: String },
    #[error("`{program}` failed:\n{output}")]
    Program { program: &'static str, output: String },
    #[error("there is no mutant `{0}`, or `--draw-from` excludes it; the report lists the ids")]
    UnknownMutant(String),
    #[error("the mutants `{0}` and `{1}` change the same code; search for them one by one")]
    Overlap(String, String),
    #[error("the mutant `{0}` does not compile")]
    BrokenMutant(String),
    #[error("the swarm found {found}% of the harmful mutants; --least asks for {least}%")]
    TooFew { found: usize, least: usize },
    #[error("seed {0} fails without a mutant; fix that first: cargo sim -- run swarm:{0}")]
    TreeFails(u64),
}

impl Error {
    pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::Io { path: path.to_owned(), source }
    }

    pub(crate) fn malformed(path: &Path, reason: impl ToString) -> Self {
        Self::Malformed { path: path.to_owned(), reason: reason.to_string() }
    }
}
