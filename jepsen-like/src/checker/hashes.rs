//! All members return the same hash for the same pair of compacted revision and revision (etcd's HashKV, the basis of
//! its corruption check).

use std::collections::HashMap;

use super::{Findings, Verdict, Violation};
use crate::history::{Event, History, MaintenanceRecord, MemberId, Micros, Seconds};

const CHECKER: &str = "hashes";

pub fn check(history: &History) -> Verdict {
    let mut findings = Findings::default();
    let mut first: HashMap<(i64, i64), (u32, MemberId, Micros)> = HashMap::new();
    for event in &history.events {
        let Event::Upkeep(line) = event else { continue };
        let MaintenanceRecord::Hash { revision, compacted, hash } = line.record else { continue };
        let told = (hash, line.member, line.time);
        let (other, member, time) = *first.entry((compacted, revision)).or_insert(told);
        if other != hash {
            let text = format!(
                "member {member} hashes revision {revision}, compacted at {compacted}, to \
                 {other:08x}, and member {} to {hash:08x}, at {time} and {}",
                line.member,
                Seconds(line.time),
                time = Seconds(time)
            );
            findings.add(Violation::new(CHECKER, "SAME_HASH", text).at(None, line.time));
        }
    }
    findings.verdict()
}
