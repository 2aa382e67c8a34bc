//! Why a measurement fails.

use std::io;
use std::path::{Path, PathBuf};

pub(crate) type Result<T, E = MutantError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum MutantError {
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("cannot run `{program}`: {source}")]
    Program { program: String, source: io::Error },
    #[error("`git ls-files` failed: {0}")]
    Git(String),
    #[error("the source of openraft cannot be found: {0}")]
    Upstream(String),
    #[error("another command uses the mutants of this tree and holds {lock}")]
    Busy { lock: PathBuf },
    #[error("the simulator left no records that can be read: {0}")]
    Records(String),
    #[error("unknown mutant `{name}`: there is no such file in {folder}")]
    Unknown { name: String, folder: PathBuf },
}

impl MutantError {
    pub(crate) fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |source| Self::File { path: path.to_owned(), source }
    }

    pub(crate) fn malformed(path: &Path, reason: impl ToString) -> Self {
        Self::at(path)(io::Error::new(io::ErrorKind::InvalidData, reason.to_string()))
    }
}
