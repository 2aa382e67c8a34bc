//! Checks `TimeToLive` responses (etcd's lease API). The remaining time may exceed the granted TTL
//! only by a new leader's extension, and must cover the last renewal's promise. It may grow only through a renewal or a
//! leader change. The listed keys must be the lease's keys at some revision between the call and the response.

use std::collections::BTreeMap;

use super::early::{ROUNDING, least};
use super::life::{Life, Lives};
use super::violation;
use crate::checker::strict_serializability::Committed;
use crate::checker::{Options, Violation};
use crate::history::{
    Blob, Event, History, LeaseId, LeaseRequest, LeaseResponse, Micros, OpId, Operation,
    Operations, Outcome, Request, Response, Seconds,
};
use crate::observation::{Fact, Role};

/// As in etcd, a new leader spreads out the deadlines if it has at least this many leases.
const CROWD: usize = 1_000;
/// At most this many of those leases expire per second.
const CROWD_PER_SECOND: usize = 750;

struct Asked<'h> {
    op: OpId,
    call: Micros,
    end: Micros,
    lease: LeaseId,
    ttl: i64,
    granted: i64,
    /// The attached keys in the response; `None` if the request did not ask for them.
    keys: Option<&'h [Blob]>,
}

pub(super) fn check(
    history: &History,
    operations: &Operations<'_>,
    lives: &Lives,
    committed: Option<&Committed<'_>>,
    options: &Options,
    found: &mut Vec<Violation>,
) {
    let led = led(history);
    let mut last: BTreeMap<LeaseId, Asked<'_>> = BTreeMap::new();
    let mut asked: Vec<Asked<'_>> = operations.list.iter().filter_map(asked).collect();
    asked.sort_by_key(|asked| asked.end);
    for asked in asked {
        found.extend(alone(&asked, lives, options).map(|text| told(&asked, text)));
        if asked.ttl < 0 {
            continue;
        }
        // The renewals of an id that was granted again are unknown.
        let life = lives.get(asked.lease).filter(|_| !lives.reused.contains(&asked.lease));
        if let (Some(before), Some(life)) = (last.get(&asked.lease), life)
            && asked.ttl > before.ttl
            && before.end < asked.call
            && !led.iter().any(|time| (before.call..=asked.end).contains(time))
            && !led.is_empty()
            && !renewed(life, before.call, asked.end)
        {
            let text = format!(
                "has {} s left, after {} s at {}, and nobody renewed it",
                asked.ttl,
                before.ttl,
                Seconds(before.end)
            );
            found.push(told(&asked, text));
        }
        if let (Some(keys), Some(committed)) = (asked.keys, committed)
            && !were_attached(&asked, keys, committed)
        {
            let text = format!("listed {} keys that do not match its keys", keys.len());
            found.push(told(&asked, text));
        }
        last.insert(asked.lease, asked);
    }
}

fn told(asked: &Asked<'_>, text: String) -> Violation {
    let Asked { op, call, end, lease, .. } = asked;
    let text = format!(
        "lease {lease} {text}: operation {op}, {call} to {end}",
        call = Seconds(call),
        end = Seconds(end)
    );
    violation("REMAINING", text).at(*op, *end)
}

/// The moments at which members became leader.
fn led(history: &History) -> Vec<Micros> {
    let led = history.events.iter().filter_map(|event| match event {
        Event::Observed(seen) => match seen.fact {
            Fact::Role { role: Role::Leader, .. } => Some(seen.time),
            _ => None,
        },
        _ => None,
    });
    led.collect()
}

fn asked<'h>(operation: &Operation<'h>) -> Option<Asked<'h>> {
    let Request::Lease(LeaseRequest::TimeToLive { keys: wanted, .. }) = operation.request else {
        return None;
    };
    let Outcome::Ok(Response::Lease(response)) = operation.outcome else { return None };
    let LeaseResponse::TimeToLive { id, ttl, granted_ttl, keys, .. } = response else {
        return None;
    };
    let (op, call, end) = (operation.op, operation.call, operation.end?);
    let keys = wanted.then_some(keys.as_slice());
    Some(Asked { op, call, end, lease: *id, ttl: *ttl, granted: *granted_ttl, keys })
}

/// Checks a single `TimeToLive` response, and describes the violation if there is one.
fn alone(asked: &Asked<'_>, lives: &Lives, options: &Options) -> Option<String> {
    let Asked { call, end, lease, ttl, granted, .. } = *asked;
    if ttl < 0 {
        return lives.lived(lease, call, end).then(|| "was said to be gone while it lived".into());
    }
    if let Some(ended) = lives.had_ended(lease, call) {
        return Some(format!(
            "was said to have {ttl} s left, but had ended at {}",
            Seconds(ended.time)
        ));
    }
    let known = lives.get(lease).and_then(Life::granted).unwrap_or(granted);
    if known != granted {
        return Some(format!("was said to be granted for {granted} s, and not {known} s"));
    }
    let spread = if lives.len() >= CROWD { lives.len().div_ceil(CROWD_PER_SECOND) } else { 0 };
    let extension = options.clocks.extension / 1_000_000 + 1 + spread as u64;
    let most = granted + i64::try_from(extension).unwrap_or(0);
    if ttl > most {
        return Some(format!("has {ttl} s left of {granted} s"));
    }
    // The remaining time is rounded down.
    let latest_end = end.saturating_add(least(ttl.saturating_add(1), options) + ROUNDING);
    let (promise, promised) = lives.get(lease)?.promises().find(|(promise, promised)| {
        promise.end.is_some_and(|answered| answered < call)
            && promise.call.saturating_add(least(*promised, options)) > latest_end
    })?;
    Some(format!("has {ttl} s left of the {promised} s that operation {} promised", promise.op))
}

/// Whether a renewal may have taken effect between `from` and `to`.
fn renewed(life: &Life, from: Micros, to: Micros) -> bool {
    life.renewals.iter().any(|renewal| {
        let end = renewal.end.filter(|_| renewal.answer.is_some()).unwrap_or(Micros::MAX);
        renewal.call <= to && end >= from
    })
}

/// Whether `keys` were exactly the lease's keys at some revision between the request's call and its response.
fn were_attached(asked: &Asked<'_>, keys: &[Blob], committed: &Committed<'_>) -> bool {
    let mut given: Vec<&Blob> = keys.iter().collect();
    given.sort_unstable();
    let from = committed.known_before(asked.call);
    let to = committed.possible_by(asked.end);
    let mut had = committed.state.attached_at(asked.lease, from);
    let is_it = |had: &[Blob]| had.iter().eq(given.iter().copied());
    if is_it(&had) || committed.may_hide_writes(asked.end) {
        return true;
    }
    let first = committed.state.position_of(from + 1);
    let later = committed.state.changes().get(first..).unwrap_or(&[]);
    let later = later.iter().take_while(|change| change.kv.mod_revision <= to);
    let mut later = later.peekable();
    while let Some(change) = later.next() {
        had.retain(|key| *key != change.kv.key);
        if change.kv.lease == asked.lease {
            had.push(change.kv.key.clone());
            had.sort_unstable();
        }
        let whole = later.peek().is_none_or(|next| next.kv.mod_revision > change.kv.mod_revision);
        if whole && is_it(&had) {
            return true;
        }
    }
    false
}
