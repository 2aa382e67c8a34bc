//! The life of each lease in a history: its grant, renewals and end.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::strict_serializability::{Committed, Owner, may_delete};
use crate::history::{
    Event, History, KvEventKind, LeaseChange, LeaseId, LeaseLine, LeaseRequest, LeaseResponse,
    Micros, OpId, Operation, Operations, Outcome, Request, Response, WatchLine, WatchRecord,
};
use crate::model::Span;

#[derive(Debug, Clone, Copy)]
pub(super) struct Promise {
    pub(super) op: OpId,
    pub(super) call: Micros,
    /// The response to the grant or renewal; `None` if the outcome is unknown.
    pub(super) answer: Option<Answer>,
    /// When the response arrived, or when the client gave up.
    pub(super) end: Option<Micros>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Answer {
    pub(super) ttl: i64,
    /// The revision in the response header.
    pub(super) revision: i64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct End {
    pub(super) time: Micros,
    /// The store's revision after the lease ended.
    pub(super) revision: i64,
    /// True if the lease expired, false if a client revoked it.
    pub(super) expired: bool,
}

/// The grant, renewals and end of one lease.
#[derive(Debug, Default)]
pub(super) struct Life {
    /// The first acknowledged grant.
    pub(super) grant: Option<Promise>,
    pub(super) renewals: Vec<Promise>,
    /// When the grant was applied.
    pub(super) began: Option<Micros>,
    pub(super) end: Option<End>,
    /// The call times of revocations that may have taken effect.
    revoked: Vec<Micros>,
}

impl Life {
    /// The granted TTL, if the grant was answered.
    pub(super) fn granted(&self) -> Option<i64> {
        self.grant.and_then(|grant| grant.answer).map(|answer| answer.ttl)
    }

    /// Successful grants and renewals with their TTLs.
    pub(super) fn promises(&self) -> impl Iterator<Item = (&Promise, i64)> {
        let all = self.grant.iter().chain(&self.renewals);
        let done = all.filter_map(|promise| Some((promise, promise.answer?.ttl)));
        done.filter(|(_, ttl)| *ttl > 0)
    }
}

#[derive(Debug, Default)]
pub(super) struct Lives {
    by_id: BTreeMap<LeaseId, Life>,
    /// The ids that were granted again after their lease had ended.
    pub(super) reused: BTreeSet<LeaseId>,
    /// Whether members reported the log entries that they applied, so that the end of every lease is known.
    pub(super) are_told: bool,
}

impl Lives {
    pub(super) fn new(
        history: &History,
        operations: &Operations<'_>,
        committed: Option<&Committed<'_>>,
    ) -> Self {
        let are_told = history.events.iter().any(|event| matches!(event, Event::Applied(_)));
        let mut lives = Self { are_told, ..Self::default() };
        for operation in &operations.list {
            if let Request::Lease(request) = operation.request {
                lives.ask(request, operation);
            }
        }
        if lives.are_told {
            let mut lines: Vec<&LeaseLine> = Vec::new();
            lines.extend(history.events.iter().filter_map(|event| match event {
                Event::Lease(line) => Some(line),
                _ => None,
            }));
            lines.sort_by_key(|line| line.index);
            for line in lines {
                let has_ended = lives.get(line.lease).is_some_and(|life| life.end.is_some());
                if has_ended && line.change == LeaseChange::Granted {
                    lives.reused.insert(line.lease);
                }
                lives.tell(line);
            }
            // It is unknown which lease a call has meant, so only the first beginning stays.
            for id in &lives.reused {
                lives
                    .by_id
                    .entry(*id)
                    .and_modify(|it| *it = Life { began: it.began, ..Life::default() });
            }
        } else if let Some(committed) = committed {
            lives.find_ends(history, committed);
        }
        lives
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub(super) fn get(&self, id: LeaseId) -> Option<&Life> {
        self.by_id.get(&id)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (LeaseId, &Life)> {
        self.by_id.iter().map(|(id, life)| (*id, life))
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether the lease certainly existed during the whole period.
    pub(super) fn lived(&self, id: LeaseId, from: Micros, to: Micros) -> bool {
        let Some(life) = self.get(id).filter(|_| self.are_told) else { return false };
        let began = life.grant.and_then(|grant| grant.end).is_some_and(|end| end < from);
        began && life.end.is_none_or(|end| end.time > to)
    }

    /// The expiry or revocation of the lease, if it happened before time `by`.
    pub(super) fn had_ended(&self, id: LeaseId, by: Micros) -> Option<End> {
        self.get(id)?.end.filter(|end| end.time < by)
    }

    fn ask(&mut self, request: &LeaseRequest, operation: &Operation<'_>) {
        let Operation { op, call, end, .. } = *operation;
        let response = match operation.outcome {
            Outcome::Ok(Response::Lease(response)) => Some(response),
            Outcome::Info(_) => None,
            Outcome::Ok(_) | Outcome::Fail(_) => return,
        };
        match (request, response) {
            (LeaseRequest::Grant { .. }, Some(LeaseResponse::Grant { header, id, ttl })) => {
                let answer = Some(Answer { ttl: *ttl, revision: header.revision });
                let life = self.by_id.entry(*id).or_default();
                life.grant.get_or_insert(Promise { op, call, answer, end });
            }
            (LeaseRequest::Grant { id, .. }, None) if *id != 0 => {
                self.by_id.entry(*id).or_default();
            }
            (LeaseRequest::KeepAlive { id }, answer) => {
                let answer = match answer {
                    Some(LeaseResponse::KeepAlive { header, ttl, .. }) => {
                        Some(Answer { ttl: *ttl, revision: header.revision })
                    }
                    _ => None,
                };
                let life = self.by_id.entry(*id).or_default();
                life.renewals.push(Promise { op, call, answer, end });
            }
            (LeaseRequest::Revoke { id }, response) => {
                let life = self.by_id.entry(*id).or_default();
                life.revoked.push(call);
                if let (Some(LeaseResponse::Revoke { header }), Some(time), false) =
                    (response, end, self.are_told)
                {
                    let end = End { time, revision: header.revision, expired: false };
                    life.end.get_or_insert(end);
                }
            }
            _ => {}
        }
    }

    fn tell(&mut self, line: &LeaseLine) {
        let life = self.by_id.entry(line.lease).or_default();
        let (time, revision) = (line.time, line.revision);
        match line.change {
            LeaseChange::Granted => {
                life.began.get_or_insert(time);
            }
            LeaseChange::Revoked | LeaseChange::Expired if life.began.is_some() => {
                let expired = line.change == LeaseChange::Expired;
                life.end.get_or_insert(End { time, revision, expired });
            }
            LeaseChange::Revoked | LeaseChange::Expired => {}
        }
    }

    /// Infers when leases ended from the deletion of their keys. Uses only deletions that a watch
    /// delivered, because without an event it is uncertain which lease ended at a revision.
    fn find_ends(&mut self, history: &History, committed: &Committed<'_>) {
        let events = history.events.iter().filter_map(|event| match event {
            Event::Watch(WatchLine { record: WatchRecord::Events { events, .. }, .. }) => {
                Some(events)
            }
            _ => None,
        });
        let deletions = events.flatten().filter(|event| event.kind == KvEventKind::Delete);
        let deleted: BTreeSet<i64> = deletions.map(|event| event.kv.mod_revision).collect();
        for revision in deleted {
            let Some(Owner::Lease(lease)) = committed.owner(revision) else { continue };
            let Some(time) = committed.first_seen(revision) else { continue };
            if may_be_deletion(committed, revision, time) {
                continue;
            }
            let life = self.by_id.entry(lease).or_default();
            let expired = !life.revoked.iter().any(|call| *call <= time);
            life.end.get_or_insert(End { time, revision, expired });
        }
    }
}

/// Whether a request with an unknown outcome may have deleted a key at this revision. The checker only guesses the
/// revisions of such requests, so it may have mistaken the deletion for the end of a lease.
fn may_be_deletion(committed: &Committed<'_>, revision: i64, time: Micros) -> bool {
    let changes = committed.state.changes_at(revision);
    committed.operations.iter().take_while(|operation| operation.call <= time).any(|operation| {
        let deletes = |key: &[u8]| match operation.request {
            Request::DeleteRange(delete) => Span::new(&delete.key, &delete.range_end).contains(key),
            request => may_delete(request, key),
        };
        matches!(operation.outcome, Outcome::Info(_))
            && changes.iter().any(|change| deletes(change.kv.key.as_bytes()))
    })
}
