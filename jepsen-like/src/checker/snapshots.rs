//! Snapshots: a restored snapshot of a member contains exactly the keys, with all their fields,
//! that the committed history has at the snapshot's revision.

use super::strict_serializability::Committed;
use super::{Findings, Verdict, Violation};
use crate::history::{Event, History, KeyValue, MaintenanceRecord, Seconds};
use crate::model::Span;

const CHECKER: &str = "snapshots";

pub fn check(history: &History, committed: Option<&Committed<'_>>) -> Verdict {
    let mut findings = Findings::default();
    for event in &history.events {
        let Event::Upkeep(line) = event else { continue };
        let MaintenanceRecord::Snapshot { revision, ref kvs } = line.record else { continue };
        let Some(committed) = committed else {
            return Verdict::inconclusive("no order of all writes was found to compare with");
        };
        if let Some(difference) = difference(committed, revision, kvs) {
            let text = format!(
                "a snapshot of member {} at revision {revision}, finished at {}, {difference}",
                line.member,
                Seconds(line.time)
            );
            findings.add(Violation::new(CHECKER, "SAME_STATE", text).at(None, line.time));
        }
    }
    findings.verdict()
}

fn difference(committed: &Committed<'_>, revision: i64, kvs: &[KeyValue]) -> Option<String> {
    let newest = committed.state.revision();
    if revision > newest {
        return Some(format!("is ahead of all that was committed, revision {newest}"));
    }
    let mut expected = committed.state.span_at(&Span::everything(), revision);
    for found in kvs {
        match expected.next() {
            Some(kv) if kv == found => {}
            Some(kv) if kv.key == found.key => {
                return Some(format!(
                    "has {}={} of revision {} and version {}, not {} of revision {} and version {}",
                    found.key,
                    found.value,
                    found.mod_revision,
                    found.version,
                    kv.value,
                    kv.mod_revision,
                    kv.version
                ));
            }
            Some(kv) if kv.key < found.key => return Some(format!("lacks {}", kv.key)),
            Some(_) | None => return Some(format!("has {}, which was not there", found.key)),
        }
    }
    expected.next().map(|kv| format!("lacks {}", kv.key))
}
