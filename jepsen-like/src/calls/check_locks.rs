//! Judges `Lock` and `Campaign`, which take several steps: they create a key, and wait until no older key is left.

use std::ops::RangeInclusive;

use detcd_api::Error;
use detcd_api::etcdserverpb::AlarmType;
use detcd_api::v3electionpb::{CampaignRequest, CampaignResponse, LeaderKey};
use detcd_api::v3lockpb::LockResponse;

use super::check::{UNJUDGED, is_outage};
use super::record::decode;
use super::{Call, Moment, Options, Position, Timeline};
use crate::history::{Blob, KeyValue, lock_key};
use crate::model::State;

/// The key of a call, in all revisions of the model.
struct Waiter<'a> {
    keys: &'a State,
    name: Blob,
    key: Blob,
}

pub(super) fn check(timeline: &Timeline, call: &Call, options: &Options) -> Result<(), String> {
    let method @ ("Lock" | "Campaign") = call.method.name() else { return Ok(()) };
    // `LockRequest` has the same numbers for its fields.
    let request: CampaignRequest = decode(&call.request);
    let name = Blob::from(&request.name[..]);
    let waiter = Waiter { keys: &timeline.store().keys, key: lock_key(&name, request.lease), name };
    let during = revisions(timeline.between(call.begin.committed, call.end.committed));
    let checked = match &call.answer {
        Some(Ok(response)) if method == "Lock" => waiter.check_lock(&decode(response), during),
        Some(Ok(response)) => waiter.check_campaign(request, decode(response), during),
        Some(Err(status)) => match Error::from_status(status).filter(|_| !is_outage(status)) {
            Some(error) if !waiter.has_cause(error, request.lease, timeline, call, options) => {
                return Err(format!("fails with \"{}\"", status.message()));
            }
            _ => Ok(()),
        },
        None => waiter.check_abandoned(timeline, call, options),
    };
    checked.map_err(String::from)
}

type Checked = Result<(), &'static str>;

fn require(holds: bool, problem: &'static str) -> Checked {
    if holds { Ok(()) } else { Err(problem) }
}

fn revisions(moments: &[Moment]) -> RangeInclusive<i64> {
    moments[0].revision..=moments[moments.len() - 1].revision
}

impl Waiter<'_> {
    fn at(&self, revision: i64) -> Option<&KeyValue> {
        self.keys.at(self.key.as_bytes(), revision)
    }

    fn has_predecessor(&self, created: i64, revision: i64) -> bool {
        self.keys.oldest_waiter(&self.name, revision).is_some_and(|it| it.create_revision < created)
    }

    fn has_turn(&self, revision: i64) -> bool {
        self.at(revision).is_some_and(|it| !self.has_predecessor(it.create_revision, revision))
    }

    fn check_lock(&self, response: &LockResponse, mut during: RangeInclusive<i64>) -> Checked {
        require(response.key == self.key.as_bytes(), "returns a wrong key")?;
        require(during.any(|at| self.has_turn(at)), "succeeds before its turn")
    }

    fn check_campaign(
        &self,
        CampaignRequest { name, lease, value }: CampaignRequest,
        response: CampaignResponse,
        during: RangeInclusive<i64>,
    ) -> Checked {
        let leader = response.leader.unwrap_or_default();
        let (key, rev) = (self.key.as_bytes().to_vec().into(), leader.rev);
        let is_returned = |kv: &KeyValue| kv.create_revision == rev;
        let has_existed = during.clone().any(|at| self.at(at).is_some_and(is_returned));
        require(
            has_existed && leader == LeaderKey { name, key, rev, lease },
            "returns a wrong key",
        )?;
        let has_value = |at: &i64| self.at(*at).is_some_and(|it| it.value.as_bytes() == value);
        let entered = during.clone().find(has_value).ok_or("does not store its value")?;
        // As in etcd, a candidate succeeds even if its key is gone by then.
        let leads = |at| self.at(at).is_none_or(is_returned) && !self.has_predecessor(rev, at);
        require((entered..=*during.end()).any(leads), "succeeds before its turn")
    }

    /// Whether some step of the call can have met this error.
    fn has_cause(
        &self,
        error: Error,
        lease: i64,
        timeline: &Timeline,
        call: &Call,
        options: &Options,
    ) -> bool {
        let moments = timeline.between(call.begin.local, call.end.committed);
        let mut tables = moments.iter().map(|moment| &moment.tables);
        match (call.method.name(), error) {
            ("Lock", Error::SessionExpired) | ("Campaign", Error::ElectionNotLeader) => {
                let keys = revisions(moments).map(|at| self.at(at).map(|kv| kv.create_revision));
                let mut since = keys.skip_while(Option::is_none);
                since.next().is_some_and(|first| since.any(|created| created != first))
            }
            (_, Error::LeaseNotFound) => tables.any(|it| !it.leases.contains_key(&lease)),
            (_, Error::Compacted) => moments[0].compacted < moments[moments.len() - 1].compacted,
            (_, Error::NoSpace) => {
                options.has_quota
                    || tables.any(|it| it.alarms.iter().any(|alarm| alarm.0 == AlarmType::Nospace))
            }
            // The model judges these, as for every other method.
            (_, Error::PermissionDenied | Error::UserEmpty) => true,
            _ => UNJUDGED.contains(&error),
        }
    }

    /// In a healthy cluster, a call ends when its turn comes, and deletes its key when its client leaves.
    fn check_abandoned(&self, timeline: &Timeline, call: &Call, options: &Options) -> Checked {
        // The member needs up to two requests to see the turn, or to delete the key.
        let delay = options.latency_max.max(options.walk_time).saturating_mul(2);
        let (begin, end) = (call.begin.time, call.end.time);
        let later = Position { time: end.saturating_add(delay), ..call.end };
        let moments = timeline.during(begin..later.time);
        // The member deletes the key with the caller's token. That fails after its expiry or a change of the accounts.
        let may_expire =
            call.credential.token().is_some_and(|it| it.is_signed() || options.token_ttl.is_some());
        let keeps_login = moments.iter().all(|it| !it.tables.accounts.is_enabled)
            || !may_expire
                && moments.iter().all(|it| it.tables.accounts == moments[0].tables.accounts);
        let has_waited = !call.is_slow && end - begin > delay;
        if !(has_waited && keeps_login && options.is_healthy(call.begin, later)) {
            return Ok(());
        }
        let is_overdue = revisions(timeline.during(end - delay..end)).all(|at| self.has_turn(at));
        require(!is_overdue, "waits although its turn has come")?;
        let created = |at| self.at(at).map(|it| it.create_revision);
        let mut since = revisions(moments).skip_while(|at| created(*at).is_none()).peekable();
        let first = since.peek().and_then(|at| created(*at));
        // A call whose turn came may have succeeded unseen, and then keeps its key.
        let is_left = first.is_some() && since.all(|at| created(at) == first && !self.has_turn(at));
        require(!is_left, "leaves its key behind")
    }
}
