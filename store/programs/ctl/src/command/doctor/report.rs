//! The findings of checks, and their text.

use serde::Serialize;

use crate::print::readable::{counted, escaped};

/// The width of the columns for the level and the check.
const INDENT: usize = 20;
const TEXT_COLUMNS: usize = 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Level {
    Ok,
    /// The check could not be made, because data is missing.
    Skip,
    Warn,
    Fail,
}

#[derive(Debug, Serialize)]
pub(super) struct Finding {
    pub(super) check: &'static str,
    pub(super) level: Level,
    pub(super) text: String,
    advice: Option<String>,
}

pub(super) struct Check {
    name: &'static str,
    pub(super) findings: Vec<Finding>,
}

impl Check {
    pub(super) fn new(name: &'static str) -> Self {
        Self { name, findings: Vec::new() }
    }

    pub(super) fn skip(&mut self, text: impl Into<String>) {
        self.add(Level::Skip, text.into(), None);
    }

    pub(super) fn warn(&mut self, text: impl Into<String>, advice: &str) {
        self.add(Level::Warn, text.into(), Some(advice));
    }

    pub(super) fn fail(&mut self, text: impl Into<String>, advice: &str) {
        self.add(Level::Fail, text.into(), Some(advice));
    }

    /// Adds an `Ok` finding with `text` if the check has no findings yet.
    pub(super) fn or_ok(mut self, text: impl Into<String>) -> Self {
        if self.findings.is_empty() {
            self.add(Level::Ok, text.into(), None);
        }
        self
    }

    fn add(&mut self, level: Level, text: String, advice: Option<&str>) {
        self.findings.push(Finding {
            check: self.name,
            level,
            text,
            advice: advice.map(str::to_owned),
        });
    }
}

pub(super) fn text(findings: &[Finding]) -> String {
    let mut text = String::new();
    for group in findings.chunk_by(|one, next| one.advice == next.advice) {
        for finding in group {
            let level = match finding.level {
                Level::Ok => "ok",
                Level::Skip => "skip",
                Level::Warn => "WARN",
                Level::Fail => "FAIL",
            };
            text += &paragraph(&format!("{level:6}{}", finding.check), &finding.text);
        }
        if let Some(advice) = &group[0].advice {
            text += &paragraph(&format!("{:>INDENT$}", "-> "), advice);
        }
    }
    let count = |level| findings.iter().filter(|finding| finding.level == level).count();
    let (failures, warnings) =
        (counted(count(Level::Fail), "failure"), counted(count(Level::Warn), "warning"));
    format!("{text}\n{failures}, {warnings}, {} skipped\n", count(Level::Skip))
}

/// Wraps the text beside a label. A command in backticks stays on one line, so that it can be copied.
fn paragraph(label: &str, text: &str) -> String {
    let mut is_command = false;
    let is_break = |letter| {
        is_command ^= letter == '`';
        letter == ' ' && !is_command
    };
    let mut lines: Vec<String> = Vec::new();
    for word in escaped(text).split(is_break) {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < TEXT_COLUMNS => line.extend([" ", word]),
            _ => lines.push(word.to_owned()),
        }
    }
    format!("{label:INDENT$}{}\n", lines.join(&format!("\n{:INDENT$}", "")))
}
