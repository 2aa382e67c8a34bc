//! Publicly reported bugs of etcd releases that could cause a finding.
//!
//! The versions with the fixes come from etcd's changelogs for 3.5 and 3.7. Other release series are not listed.

use reports::{Finding, When};

type Version = [u64; 3];

/// The prefix of the report lines that suggest a known etcd bug as the cause of a finding.
pub(super) const PREFIX: &str = "possible cause, a known fault of etcd";

#[derive(Debug)]
struct Known {
    issue: u32,
    description: &'static str,
    /// The first release with the fix. All earlier releases of the same minor version have the bug.
    fixed: Version,
    /// The sizes of affected clusters.
    members: std::ops::RangeInclusive<usize>,
    /// Whether the bug occurs only after a member was killed.
    needs_kill: bool,
    /// The findings that the bug causes, each as a checker's name and a guarantee's name.
    symptoms: &'static [&'static str],
}

/// A version above all releases of `major.minor`. Used as `fixed` for a bug that the whole series has.
const fn end_of(major: u64, minor: u64) -> Version {
    [major, minor, u64::MAX]
}

const DISAGREEMENT: &[&str] = &[
    "durability LOST",
    "hashes SAME_HASH",
    "strict_serializability ANSWER",
    "strict_serializability UNIQUE",
    "watch AGREEMENT",
];

const FAULTS: [Known; 8] = [
    Known {
        issue: 13766,
        description: "a member that was killed under load skips log entries",
        fixed: [3, 5, 3],
        members: 1..=usize::MAX,
        needs_kill: true,
        symptoms: DISAGREEMENT,
    },
    Known {
        issue: 14370,
        description: "a cluster of one member acknowledges writes before they are durable",
        fixed: [3, 5, 5],
        members: 1..=1,
        needs_kill: true,
        symptoms: &["durability LOST", "strict_serializability UNIQUE"],
    },
    Known {
        issue: 15220,
        description: "a requested progress notification overtakes events",
        fixed: [3, 5, 8],
        members: 1..=usize::MAX,
        needs_kill: false,
        symptoms: &["watch BOOKMARKABLE"],
    },
    Known {
        issue: 15271,
        description: "a watch goes back in time after its member received a snapshot",
        fixed: [3, 5, 8],
        members: 2..=usize::MAX,
        needs_kill: false,
        symptoms: &["watch ORDERED", "watch UNIQUE"],
    },
    Known {
        issue: 18089,
        description: "a compaction at the revision of a deletion removes its event",
        fixed: [3, 5, 16],
        members: 1..=usize::MAX,
        needs_kill: false,
        symptoms: &["watch RELIABLE", "watch RESUMABLE"],
    },
    Known {
        issue: 18667,
        description: "members disagree after a transaction that reads an unreadable revision",
        fixed: end_of(3, 5),
        members: 2..=usize::MAX,
        needs_kill: false,
        symptoms: DISAGREEMENT,
    },
    Known {
        issue: 19179,
        description: "a watch that starts at the revision of a compaction misses a deletion",
        fixed: [3, 5, 18],
        members: 1..=usize::MAX,
        needs_kill: false,
        symptoms: &["watch RELIABLE", "watch RESUMABLE"],
    },
    Known {
        issue: 22209,
        description: "reads of keys without values omit the lease",
        fixed: end_of(3, 7),
        members: 1..=usize::MAX,
        needs_kill: false,
        symptoms: &["serializable_read STATE", "strict_serializability ANSWER"],
    },
];

/// The facts about a run that decide which bugs are possible.
#[derive(Debug, Clone, Copy)]
pub(super) struct Conditions<'a> {
    /// The release of etcd; `None` for other programs.
    pub(super) release: Option<&'a str>,
    pub(super) members: usize,
    /// The time of the first SIGKILL; `None` if no member was killed.
    pub(super) first_kill_us: Option<u64>,
}

/// Adds to each finding the known bugs that could have caused it.
pub(super) fn name(findings: &mut [Finding], conditions: Conditions<'_>) {
    let Conditions { release: Some(version), members, first_kill_us } = conditions else { return };
    let Some(release) = parse(version) else { return };
    for finding in findings {
        let follows_kill = |when: When| first_kill_us.is_some_and(|kill| when.noticed_us >= kill);
        let follows_kill = finding.when.map_or(first_kill_us.is_some(), follows_kill);
        let faults = FAULTS.iter().filter(|fault| {
            release[..2] == fault.fixed[..2]
                && release < fault.fixed
                && fault.members.contains(&members)
                && (follows_kill || !fault.needs_kill)
                && fault.symptoms.contains(&finding.checker.as_str())
        });
        finding.details.extend(faults.map(|fault| {
            let Known { issue, description, .. } = fault;
            format!(
                "{PREFIX} {version}: {description}, https://github.com/etcd-io/etcd/issues/{issue}"
            )
        }));
    }
}

/// Parses a release version. `None` for pre-releases.
fn parse(version: &str) -> Option<Version> {
    let numbers: Option<Vec<u64>> = version.split('.').map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

#[cfg(test)]
mod tests {
    use jepsen_like::checker::GUARANTEES;

    use super::*;

    fn issues(version: &str, members: usize, killed: bool, checker: &str) -> Vec<String> {
        let first_kill_us = killed.then_some(5);
        let mut findings = [Finding::new(checker, "wrong".to_owned())];
        findings[0].when = Some(When::at(7));
        name(&mut findings, Conditions { release: Some(version), members, first_kill_us });
        let details = std::mem::take(&mut findings[0].details);
        details.into_iter().map(|line| line.rsplit('/').next().unwrap().to_owned()).collect()
    }

    #[test]
    fn a_release_has_the_faults_that_were_fixed_later() {
        assert_eq!(issues("3.5.1", 1, true, "durability LOST"), ["13766", "14370"]);
        assert_eq!(issues("3.5.4", 1, true, "durability LOST"), ["14370"]);
        assert_eq!(issues("3.5.5", 1, true, "durability LOST"), [""; 0]);
        assert_eq!(issues("3.5.17", 3, false, "watch RELIABLE"), ["19179"]);
        for version in ["3.5.18", "3.7.4", "3.4.1", "3.5.0-rc.0", "unknown"] {
            assert_eq!(issues(version, 3, true, "watch RELIABLE"), [""; 0], "{version}");
        }
        assert_eq!(issues("3.7.4", 3, false, "serializable_read STATE"), ["22209"]);
    }

    #[test]
    fn a_fault_that_needs_a_kill_explains_nothing_before_it() {
        assert_eq!(issues("3.5.1", 3, true, "hashes SAME_HASH"), ["13766", "18667"]);
        assert_eq!(issues("3.5.1", 3, false, "hashes SAME_HASH"), ["18667"]);
    }

    #[test]
    fn all_symptoms_are_findings_of_checkers() {
        let names: Vec<String> = GUARANTEES
            .iter()
            .flat_map(|(checker, rules)| {
                rules.iter().map(move |(name, _)| format!("{checker} {name}"))
            })
            .collect();
        for symptom in FAULTS.iter().flat_map(|fault| fault.symptoms) {
            assert!(names.iter().any(|name| name == symptom), "{symptom}");
        }
    }
}
