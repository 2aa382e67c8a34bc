use std::fmt::{Display, Formatter, Result};

use serde::Serialize;

use super::guarantees;
use crate::history::{Micros, OpId};

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    Pass,
    Violation(Violation),
    /// The history does not contain enough information for either a pass or a violation.
    Inconclusive {
        reason: String,
    },
}

/// A broken guarantee, with the evidence for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Violation {
    pub checker: &'static str,
    pub guarantee: &'static str,
    /// One sentence with the observed values.
    pub message: String,
    pub operations: Vec<OpId>,
    pub times: Vec<Micros>,
}

impl Violation {
    /// Creates a violation of one of the [`GUARANTEES`](super::GUARANTEES). Panics if the name is not listed.
    pub fn new(checker: &'static str, guarantee: &'static str, message: String) -> Self {
        assert!(
            guarantees::rule(checker, guarantee).is_some(),
            "{checker} does not list {guarantee}: {message}"
        );
        Self { checker, guarantee, message, operations: Vec::new(), times: Vec::new() }
    }

    /// The broken rule in one sentence.
    pub fn rule(&self) -> &'static str {
        guarantees::rule(self.checker, self.guarantee).unwrap_or_default()
    }

    /// Adds an operation and a time as evidence.
    #[must_use]
    pub fn at(mut self, op: impl Into<Option<OpId>>, time: Micros) -> Self {
        self.operations.extend(op.into());
        self.times.push(time);
        self
    }
}

impl Display for Violation {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        write!(f, "{} ({}): {}", self.guarantee, self.checker, self.message)
    }
}

impl Verdict {
    pub fn inconclusive(reason: impl Into<String>) -> Self {
        Self::Inconclusive { reason: reason.into() }
    }

    pub fn violation(&self) -> Option<&Violation> {
        match self {
            Self::Violation(violation) => Some(violation),
            Self::Pass | Self::Inconclusive { .. } => None,
        }
    }
}

/// Collects the violations of one checker. Keeps the first violation and only counts the later ones.
#[derive(Debug, Default)]
pub struct Findings {
    first: Option<Violation>,
    others: usize,
}

impl Findings {
    pub fn add(&mut self, violation: Violation) {
        if self.first.is_none() {
            self.first = Some(violation);
        } else {
            self.others += 1;
        }
    }

    pub fn first(&self) -> Option<&Violation> {
        self.first.as_ref()
    }

    pub fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    /// Returns the first violation, or `otherwise` if there is none.
    pub fn verdict_or(self, otherwise: Verdict) -> Verdict {
        let Some(mut violation) = self.first else { return otherwise };
        if self.others > 0 {
            violation.message += &format!(" ({} more like it or caused by it)", self.others);
        }
        Verdict::Violation(violation)
    }

    /// The first violation, or a pass.
    pub fn verdict(self) -> Verdict {
        self.verdict_or(Verdict::Pass)
    }
}
