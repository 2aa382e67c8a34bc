//! Checks what the observers of an election receive (etcd's election service). Leaders must arrive in the
//! order in which they led. Each value must arrive at most once, and must have been proclaimed by a leader.
//! An observer may miss a leader or a value, because etcd's `Observe` reads the leader again after each resignation.
//!
//! An election is a lock whose key has a value. So the lock checker verifies that there is one leader at a time, and
//! that a former leader cannot write.

use std::collections::BTreeMap;

use super::strict_serializability::Committed;
use super::{Findings, Verdict, Violation};
use crate::history::{Event, History, KvEventKind, LeaderLine, WatchId};

const CHECKER: &str = "election";

pub fn check(history: &History, committed: Option<&Committed<'_>>) -> Verdict {
    let mut streams: BTreeMap<WatchId, Vec<&LeaderLine>> = BTreeMap::new();
    for event in &history.events {
        let Event::Leader(line) = event else { continue };
        streams.entry(line.stream).or_default().push(line);
    }
    if streams.is_empty() {
        return Verdict::Pass;
    }
    let Some(committed) = committed else {
        return Verdict::inconclusive("the committed log is not known");
    };
    let mut findings = Findings::default();
    for lines in streams.values() {
        for pair in lines.windows(2) {
            check_order(pair[0], pair[1], &mut findings);
        }
        lines.iter().for_each(|line| check_leader(line, committed, &mut findings));
    }
    findings.verdict()
}

fn check_order(before: &LeaderLine, after: &LeaderLine, findings: &mut Findings) {
    // The keys of one transaction lead in key order.
    let at = |line: &LeaderLine| (line.create_revision, line.key.clone(), line.mod_revision);
    if at(before) < at(after) {
        return;
    }
    let text = format!(
        "stream {} of member {} told of {} of revision {} after {} of revision {}",
        after.stream, after.member, after.key, after.mod_revision, before.key, before.mod_revision
    );
    findings.add(Violation::new(CHECKER, "ORDER", text).at(None, after.time));
}

fn check_leader(line: &LeaderLine, committed: &Committed<'_>, findings: &mut Findings) {
    let state = &committed.state;
    // A transaction can write a key and delete it again, so the state of a revision may lack a proclaimed value.
    let mut changes = state.history_of(line.key.as_bytes());
    let is_real = changes.any(|change| {
        let kv = &change.kv;
        change.kind == KvEventKind::Put
            && (kv.create_revision, kv.mod_revision, &kv.value)
                == (line.create_revision, line.mod_revision, &line.value)
    });
    if !is_real {
        let text = format!(
            "stream {} of member {} told that {} proclaims {} at revision {}, which it does not",
            line.stream, line.member, line.key, line.value, line.mod_revision
        );
        findings.add(Violation::new(CHECKER, "UNREAL", text).at(None, line.time));
        return;
    }
    // The candidate with the oldest key leads until its key is deleted. So a candidate that ever led was also the
    // leader just before its key was deleted.
    let end = changes.find(|change| change.kind == KvEventKind::Delete);
    let last = end.map_or(state.revision(), |change| change.kv.mod_revision - 1);
    if state.lock_owner_at(&line.election, last).as_ref() != Some(&line.key) {
        let text = format!(
            "stream {} of member {} told of {}, which never led {} up to revision {last}",
            line.stream, line.member, line.key, line.election
        );
        findings.add(Violation::new(CHECKER, "NEVER_LED", text).at(None, line.time));
    }
}
