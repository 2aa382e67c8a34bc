//! Runs the health checks of `/livez` and `/readyz`.

use std::fmt::Write;

use detcd_machine::{Alarm, AlarmKind};
use detcd_replica::Replica;
use detcd_runtime::Runtime;

use super::http::read;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Check {
    /// No corruption alarm is active.
    DataCorruption,
    /// The member can read from its own state, without a quorum.
    SerializableRead,
    /// The member can complete a linearizable read, which needs a quorum.
    LinearizableRead,
    NonLearner,
}

impl Check {
    /// The checks of `/livez`. If one of them fails, the process should be restarted.
    pub(super) const LIVE: &[Self] = &[Self::SerializableRead];

    /// The checks of `/readyz`. If one of them fails, the member should receive no requests.
    pub(super) const READY: &[Self] =
        &[Self::DataCorruption, Self::SerializableRead, Self::LinearizableRead, Self::NonLearner];

    /// The name of the check in URLs, such as `/readyz/non_learner`, and in reports.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
        }
    }

    async fn run<R: Runtime>(self, replica: &Replica<R>) -> Result<(), String> {
        match self {
            Self::DataCorruption => {
                let is_corrupt = |alarm: &Alarm| alarm.kind == AlarmKind::Corrupt;
                if replica.maintenance().alarms().iter().any(is_corrupt) {
                    return Err("alarm activated: CORRUPT".to_owned());
                }
                Ok(())
            }
            Self::SerializableRead => read(replica, true).await.map_err(|error| error.to_string()),
            Self::LinearizableRead => read(replica, false).await.map_err(|error| error.to_string()),
            Self::NonLearner if replica.cluster().is_learner() => Err("not a voter yet".to_owned()),
            Self::NonLearner => Ok(()),
        }
    }
}

#[derive(Debug)]
pub(super) struct Report {
    pub(super) passed: bool,
    /// One line for each check.
    pub(super) lines: String,
}

/// Runs the checks, and calls `note` with the result of each.
pub(super) async fn run<R: Runtime>(
    replica: &Replica<R>,
    checks: impl Iterator<Item = &Check>,
    note: impl Fn(Check, bool),
) -> Report {
    let mut report = Report { passed: true, lines: String::new() };
    for check in checks {
        let result = check.run(replica).await;
        note(*check, result.is_ok());
        let line = match result {
            Ok(()) => writeln!(report.lines, "[+]{} ok", check.name()),
            Err(error) => {
                report.passed = false;
                writeln!(report.lines, "[-]{} failed: {error}", check.name())
            }
        };
        line.expect("writing to a string cannot fail");
    }
    report
}
