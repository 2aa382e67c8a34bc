//! Why a test did not pass.

use std::fmt::{self, Display, Formatter};
use std::path::PathBuf;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureKind {
    /// A setting or the script is invalid.
    Invalid,
    Always,
    Sometimes,
    Eventually,
    /// A program panicked or returned an error.
    Program,
    /// The cluster gave a wrong response, or broke one of its own invariants.
    Cluster,
    /// A scripted step had no effect, or the run missed a minimum count of its script, such as `check crashes >= 1`.
    /// A run is also inconclusive if the built-in checkers cannot order its writes.
    Inconclusive,
    /// Two runs of a seed gave different events.
    Nondeterministic,
    RealTimeLimit,
    /// The simulator panicked, or a check panicked while it was evaluated outside a program.
    Harness,
    /// A program failed one of the `client_checks`, or a condition of the script.
    Client,
}

impl Display for FailureKind {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Invalid => "invalid test",
            Self::Always => "always",
            Self::Sometimes => "sometimes",
            Self::Eventually => "eventually",
            Self::Program => "program",
            Self::Client => "client",
            Self::Cluster => "cluster",
            Self::Inconclusive => "inconclusive",
            Self::Nondeterministic => "nondeterministic",
            Self::RealTimeLimit => "real time limit",
            Self::Harness => "harness error",
        })
    }
}

/// Why a test did not pass. [`Display`] prints the whole report.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Failure {
    pub kind: FailureKind,
    /// The seed of the failed run. `None` if the failure does not belong to a single run.
    pub seed: Option<u64>,
    pub message: String,
    /// The faults of the run as a script. Pass it to [`crate::Simulation::script`] to inject the same faults again.
    pub script: String,
    /// The HTML page of the run.
    pub page: Option<PathBuf>,
    pub(crate) details: Vec<String>,
}

impl Failure {
    pub(crate) fn new(kind: FailureKind, seed: Option<u64>, message: String) -> Self {
        Self { kind, seed, message, script: String::new(), page: None, details: Vec::new() }
    }

    pub(crate) fn invalid(message: String) -> Self {
        Self::new(FailureKind::Invalid, None, message)
    }
}

impl Display for Failure {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        if let Some(seed) = self.seed {
            write!(out, "seed {seed}: ")?;
        }
        write!(out, "{}: {}", self.kind, self.message)?;
        for line in &self.details {
            write!(out, "\n  {line}")?;
        }
        if let Some(seed) = self.seed {
            write!(out, "\nreplay: {}", replay(seed))?;
        }
        if let Some(page) = &self.page {
            write!(out, "\npage: {}", page.display())?;
        }
        Ok(())
    }
}

impl std::error::Error for Failure {}

pub(crate) fn replay(seed: u64) -> String {
    format!("run the same command with DETCD_SEEDS={seed}")
}
