//! Judges writes by a limit for the keys or bytes of a prefix or a user.
//!
//! A member reads sizes and permissions at several moments of a call, and adds its other writes in flight. So the rules
//! compare the limit with the least and the most that the member can have counted.

use std::collections::BTreeMap;
use std::fmt;

use detcd_api::authpb::permission::Type::Write;
use detcd_api::etcdserverpb::{TxnResponse, response_op};

use super::check::{header, is_outage};
use super::record::{self, decode};
use super::{Call, Timeline};
use crate::history::{Blob, KvEventKind, Request, RequestOp};
use crate::model::{Accounts, Change, Requester, Span, State};
use crate::workload::is_beyond_limit;

/// An entry of `--client-limits`.
#[derive(Debug, Clone, Copy)]
pub struct ClientLimit {
    pub subject: LimitSubject,
    pub resource: Resource,
    pub max: usize,
}

#[derive(Debug, Clone, Copy)]
pub enum LimitSubject {
    Prefix(&'static str),
    /// Counts all keys that the user may write.
    User(&'static str),
}

#[derive(Debug, Clone, Copy)]
pub enum Resource {
    Keys,
    Bytes,
}

impl fmt::Display for ClientLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.subject {
            LimitSubject::Prefix(prefix) => write!(f, "prefix={prefix}"),
            LimitSubject::User(user) => write!(f, "user={user}"),
        }?;
        match self.resource {
            Resource::Keys => write!(f, " keys={}", self.max),
            Resource::Bytes => write!(f, " bytes={}", self.max),
        }
    }
}

/// An absent key has the size 0.
#[derive(Default)]
struct Sizes {
    least: usize,
    most: usize,
}

pub(super) fn check(
    timeline: &Timeline,
    calls: &[Call],
    call: &Call,
    limit: Option<ClientLimit>,
) -> Result<(), String> {
    let keys = &timeline.store().keys;
    let moments = timeline.between(call.begin.local, call.end.committed);
    let (first, last) = (moments[0].revision, moments[moments.len() - 1].revision);
    let accounts = || {
        let mut accounts = Vec::from_iter(moments.iter().map(|it| &*it.tables.accounts));
        accounts.dedup_by_key(|it| (it.revision, it.is_enabled));
        accounts
    };
    let is_exceeded = |(limit, written): (ClientLimit, i64)| {
        let (sizes, accounts) = (limit.sizes(keys, first, written - 1), accounts());
        let growth = limit.growth(call, |key| Some(sizes.get(key)?.most));
        let counted =
            sizes.iter().filter(|(key, _)| accounts.iter().all(|it| limit.counts(key, it)));
        accounts.iter().all(|it| limit.applies(it))
            && growth > 0
            && counted.map(|(_, it)| it.least).sum::<usize>() + growth > limit.max
    };
    let is_reached = |limit: ClientLimit| {
        let (sizes, accounts) = (limit.sizes(keys, first, last), accounts());
        let growth = limit.growth(call, |key| Some(sizes.get(key)?.least));
        let counted =
            sizes.iter().filter(|(key, _)| accounts.iter().any(|it| limit.counts(key, it)));
        let others = calls.iter().filter(|other| may_be_in_flight(other, call));
        let added = growth + others.map(|other| limit.growth(other, |_| None)).sum::<usize>();
        accounts.iter().any(|it| limit.applies(it))
            && growth > 0
            && counted.map(|(_, it)| it.most).sum::<usize>() + added > limit.max
    };
    match &call.answer {
        Some(Ok(_)) if limit.zip(revision_of_put(call)).is_some_and(is_exceeded) => {
            Err("exceeds a client limit".to_owned())
        }
        Some(Err(status))
            if is_beyond_limit(status.message()) && !limit.is_some_and(is_reached) =>
        {
            Err("is refused within its client limit".to_owned())
        }
        _ => Ok(()),
    }
}

impl ClientLimit {
    fn size(&self, key: &Blob, value: &Blob) -> usize {
        match self.resource {
            Resource::Keys => 1,
            Resource::Bytes => key.as_bytes().len() + value.as_bytes().len(),
        }
    }

    /// A member ignores credentials while authentication is disabled.
    fn applies(&self, accounts: &Accounts) -> bool {
        accounts.is_enabled || matches!(self.subject, LimitSubject::Prefix(_))
    }

    fn counts(&self, key: &Blob, accounts: &Accounts) -> bool {
        match self.subject {
            LimitSubject::Prefix(prefix) => key.as_bytes().starts_with(prefix.as_bytes()),
            LimitSubject::User(user) => {
                accounts.needs(&Requester::user(user), Write, key, &Blob::default()).is_none()
            }
        }
    }

    /// The sizes of each key from the revision `first` to `last`.
    fn sizes<'a>(&self, keys: &'a State, first: i64, last: i64) -> BTreeMap<&'a Blob, Sizes> {
        let mut sizes = BTreeMap::new();
        for kv in keys.span_at(&Span::everything(), first) {
            let size = self.size(&kv.key, &kv.value);
            sizes.insert(&kv.key, Sizes { least: size, most: size });
        }
        let changes = keys.changes()[keys.position_of(first + 1)..].iter();
        for Change { kind, kv } in changes.take_while(|it| it.kv.mod_revision <= last) {
            let size = if *kind == KvEventKind::Put { self.size(&kv.key, &kv.value) } else { 0 };
            let Sizes { least, most } = sizes.entry(&kv.key).or_default();
            (*least, *most) = (size.min(*least), size.max(*most));
        }
        sizes
    }

    /// What the limited puts in all branches of a call add to the `old` sizes of their keys.
    fn growth(&self, call: &Call, old: impl Fn(&Blob) -> Option<usize>) -> usize {
        let is_limited = |(key, _): &(Blob, Blob)| match self.subject {
            LimitSubject::Prefix(prefix) => key.as_bytes().starts_with(prefix.as_bytes()),
            LimitSubject::User(user) => call.credential.user() == Some(user),
        };
        let mut sizes = BTreeMap::new();
        for (key, value) in puts(call).into_iter().filter(is_limited) {
            let size = self.size(&key, &value);
            sizes.entry(key).and_modify(|it| *it = size.max(*it)).or_insert(size);
        }
        sizes.iter().map(|(key, size)| size.saturating_sub(old(key).unwrap_or(0))).sum()
    }
}

/// The revision that a successful call has certainly written with a put.
fn revision_of_put(call: &Call) -> Option<i64> {
    let response = call.answer.as_ref()?.as_ref().ok()?;
    let has_put = match call.method.name() {
        "Put" | "Proclaim" => true,
        "Txn" => decode::<TxnResponse>(response)
            .responses
            .iter()
            .any(|it| matches!(it.response, Some(response_op::Response::ResponsePut(_)))),
        _ => false,
    };
    header(call).filter(|_| has_put).map(|header| header.revision)
}

/// Whether the member of `call` may still have worked on `other` during that call.
fn may_be_in_flight(other: &Call, call: &Call) -> bool {
    let has_ended = match &other.answer {
        Some(Err(status)) => !is_outage(status),
        answer => answer.is_some(),
    };
    !std::ptr::eq(other, call)
        && other.member == call.member
        && other.begin.time <= call.end.time
        && (!has_ended || call.begin.time <= other.end.time)
}

fn puts(call: &Call) -> Vec<(Blob, Blob)> {
    fn of(op: &RequestOp) -> Vec<(Blob, Blob)> {
        match op {
            RequestOp::Put(put) => vec![(put.key.clone(), put.value.clone())],
            RequestOp::Txn(txn) => txn.branches().flat_map(of).collect(),
            RequestOp::Range(_) | RequestOp::DeleteRange(_) => Vec::new(),
        }
    }
    let (method, message) = (call.method.name(), &call.request);
    let of_lock = || record::lock_writes(method, message).map(|(write, _)| write);
    match record::request(method, message).or_else(of_lock) {
        Some(Request::Put(put)) => of(&RequestOp::Put(put)),
        Some(Request::Txn(txn)) => of(&RequestOp::Txn(txn)),
        _ => Vec::new(),
    }
}
