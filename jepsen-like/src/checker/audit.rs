//! Audit logs: each change that passes the filter is logged at least once, or a gap line covers its revision
//! (`docs/operate/audit-log.md`).

use std::collections::{BTreeMap, HashMap};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::Deserialize;

use super::strict_serializability::{Committed, Owner};
use super::{Findings, Verdict, Violation};
use crate::history::{
    AuditLog, Event, History, KvEventKind, LeaseRequest, MaintenanceLine, MaintenanceRecord, OpId,
    Operation, Outcome, Request, UserId,
};
use crate::workload::Login;

const CHECKER: &str = "audit";

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Line {
    Change(Change),
    Gap { first: i64, last: i64, reason: String },
}

#[derive(Debug, Deserialize)]
struct Change {
    revision: i64,
    user: Option<String>,
    request: String,
    event: KvEventKind,
    #[serde(flatten)]
    key: Key,
    lease: Option<String>,
}

#[derive(Debug, Deserialize)]
enum Key {
    #[serde(rename = "key")]
    Text(String),
    #[serde(rename = "key_base64")]
    Base64(String),
}

impl Key {
    fn bytes(&self) -> Vec<u8> {
        match self {
            Self::Text(text) => text.clone().into_bytes(),
            Self::Base64(text) => BASE64_STANDARD.decode(text).unwrap_or_default(),
        }
    }
}

impl Change {
    fn is_expiry(&self) -> bool {
        self.request == "lease-expiry" && self.user.is_none()
    }
}

/// The guarantee that a log breaks, and the description.
type Problem = (&'static str, String);

/// What the audit logs are compared with.
struct Truth<'a> {
    committed: &'a Committed<'a>,
    /// The users other than root, by their operations.
    users: HashMap<OpId, UserId>,
}

pub fn check(history: &History, committed: Option<&Committed<'_>>) -> Verdict {
    let mut findings = Findings::default();
    for event in &history.events {
        let Event::Upkeep(MaintenanceLine { time, member, record, .. }) = event else { continue };
        let MaintenanceRecord::Audit(log) = record else { continue };
        let Some(committed) = committed else {
            return Verdict::inconclusive("no order of all writes was found to compare with");
        };
        let truth = Truth { committed, users: history.users() };
        if let Err((guarantee, problem)) = truth.compare(log) {
            let text = format!("the audit log of member {member} {problem}");
            findings.add(Violation::new(CHECKER, guarantee, text).at(None, *time));
        }
    }
    findings.verdict()
}

impl Truth<'_> {
    fn compare(&self, log: &AuditLog) -> Result<(), Problem> {
        let AuditLog { revision: through, ref excluded, has_crashed, ref text, .. } = *log;
        let is_excluded = |key: &[u8]| excluded.iter().any(|it| key.starts_with(it.as_bytes()));
        let (mut logged, mut gaps) = (BTreeMap::new(), Vec::new());
        for line in text.lines() {
            let is_expected = match serde_json::from_str(line) {
                Ok(Line::Change(change)) => {
                    if is_excluded(&change.key.bytes()) || !self.has(&change) {
                        return Err(("TRUE", format!("has the wrong line {line}")));
                    }
                    let is_put = change.event == KvEventKind::Put;
                    let event = (change.revision, change.key.bytes(), is_put);
                    let due = self.count(&event).max(1);
                    *logged.entry(event).and_modify(|it| *it += 1).or_insert(1) <= due
                        || has_crashed
                }
                Ok(Line::Gap { first, last, reason }) => {
                    gaps.push(first..=last);
                    match &*reason {
                        "start" => has_crashed && log.starts.contains(&last),
                        "snapshot" => log.snapshots.contains(&last),
                        _ => false,
                    }
                }
                Err(_) => has_crashed,
            };
            if !is_expected {
                return Err(("EXACT", format!("has the needless line {line}")));
            }
        }
        for change in self.committed.state.changes() {
            let (kv, is_put) = (&change.kv, change.kind == KvEventKind::Put);
            let revision = kv.mod_revision;
            let is_due = revision <= through && !is_excluded(kv.key.as_bytes());
            let is_in_gap = gaps.iter().any(|gap| gap.contains(&revision));
            let event = (revision, kv.key.as_bytes().to_vec(), is_put);
            if is_due && !is_in_gap && logged.get(&event).is_none_or(|it| *it < self.count(&event))
            {
                return Err(("COMPLETE", format!("lacks {} at revision {revision}", kv.key)));
            }
        }
        Ok(())
    }

    /// A transaction may delete a key, put it and delete it again, so a revision can have equal changes.
    fn count(&self, (revision, key, is_put): &(i64, Vec<u8>, bool)) -> usize {
        let changes = self.committed.state.changes_at(*revision).iter();
        changes
            .filter(|it| it.kv.key.as_bytes() == key && (it.kind == KvEventKind::Put) == *is_put)
            .count()
    }

    fn has(&self, line: &Change) -> bool {
        let Self { committed, .. } = self;
        let Some(owner) = committed.owner(line.revision) else {
            // No client has seen this revision.
            return committed.may_hide_writes(u64::MAX);
        };
        // A transaction may put a key and then delete it.
        let changes = committed.state.changes_at(line.revision);
        let Some(change) = changes.iter().find(|change| {
            change.kv.key.as_bytes() == line.key.bytes() && change.kind == line.event
        }) else {
            return false;
        };
        let lease = if let Owner::Lease(id) = owner { id } else { change.kv.lease };
        let lease = (lease != 0).then(|| format!("{lease:016x}"));
        lease == line.lease && self.has_cause(line)
    }

    /// Whether an operation, or the expiry of a lease, explains the user and the kind of request in `line`.
    fn has_cause(&self, line: &Change) -> bool {
        let writer = self.committed.writer(line.revision);
        if let Some(writer) = writer.filter(|writer| matches!(writer.outcome, Outcome::Ok(_))) {
            return self.is_from(writer, line);
        }
        let is_candidate = |operation: &&Operation<'_>| match (operation.request, operation.outcome)
        {
            (_, Outcome::Fail(_)) => false,
            (Request::Lease(LeaseRequest::Revoke { id }), _) => {
                line.lease == Some(format!("{id:016x}"))
            }
            // Another write with an unknown outcome may have had the same effect as the writer.
            (_, outcome) => writer.is_some() && matches!(outcome, Outcome::Info(_)),
        };
        let mut candidates = self.committed.operations.iter().filter(is_candidate);
        line.is_expiry() || candidates.any(|operation| self.is_from(operation, line))
    }

    fn is_from(&self, writer: &Operation<'_>, line: &Change) -> bool {
        let is_same_request = match writer.request {
            Request::Put(_) => line.request == "put",
            Request::DeleteRange(_) => line.request == "delete",
            Request::Txn(_) => line.request == "txn",
            Request::Lease(LeaseRequest::Revoke { .. }) => line.request == "lease-revoke",
            Request::Lock(_) => ["txn", "delete"].contains(&&*line.request),
            Request::Range(_) | Request::Compact(_) | Request::Lease(_) => false,
        };
        let user = line.user.as_ref().filter(|name| **name != Login::root().name());
        let expected = self.users.get(&writer.op).map(|user| Login::user(*user).name().to_owned());
        is_same_request && user == expected.as_ref()
    }
}
