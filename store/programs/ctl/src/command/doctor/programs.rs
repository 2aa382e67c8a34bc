//! Finds clusters in which some members run etcd and others detcd.

use super::facts::Facts;
use super::report::Check;
use crate::survey::MemberState;

pub(super) const MIXED_ADVICE: &str = "etcd and detcd cannot work together. To finish the move, stop \
    all remaining etcd members, and start detcd on their data directories. See \"Move from etcd\" in \
    the manual.";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Program {
    Etcd,
    Detcd,
}

impl Program {
    /// Both report etcd's version numbers, but only etcd has a version of Go.
    pub(super) fn of(reading: &MemberState) -> Option<Self> {
        let metrics = reading.metrics.as_ref().ok()?;
        metrics.sum("etcd_server_version")?;
        Some(if metrics.sum("etcd_server_go_version").is_some() { Self::Etcd } else { Self::Detcd })
    }
}

fn running(facts: &Facts, program: Program) -> Vec<String> {
    let members = facts.readings().filter(|(_, reading)| Program::of(reading) == Some(program));
    members.map(|(name, _)| name).collect()
}

pub(super) fn is_mixed(facts: &Facts) -> bool {
    !running(facts, Program::Etcd).is_empty() && !running(facts, Program::Detcd).is_empty()
}

pub(super) fn check(facts: &Facts) -> Check {
    let mut check = facts.check("programs");
    let [etcd, detcd] = [Program::Etcd, Program::Detcd].map(|it| running(facts, it).join(", "));
    if is_mixed(facts) {
        check.fail(format!("the cluster is mixed: etcd on {etcd}; detcd on {detcd}"), MIXED_ADVICE);
    }
    for (name, _) in facts.readings().filter(|(_, reading)| Program::of(reading).is_none()) {
        check.skip(format!("without /metrics, it is unknown whether {name} runs etcd or detcd"));
    }
    check.or_ok(format!("all that answer run {}", if etcd.is_empty() { "detcd" } else { "etcd" }))
}
