//! Judges the answer to each call by the model's states between the call and its return.

use std::collections::BTreeMap;
use std::ops::Range;

use detcd_api::Error;
use detcd_api::etcdserverpb::*;
use prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use tonic::{Code, Status};

use super::record::decode;
use super::{
    Call, Calls, ClientLimit, Credential, Position, Timeline, check_limits, check_locks,
    check_proxy, check_tokens, check_watches, health,
};
use crate::history::Micros;
use crate::model::{Accounts, Answer, Command, Effect, Requester, Store, is_from_proxy};
use crate::workload::is_beyond_limit;

/// A member checks these against its own state, without a read index.
const LOCAL_REFUSALS: [Error; 7] = [
    Error::PermissionDenied,
    Error::UserEmpty,
    Error::UserNotFound,
    Error::AuthNotEnabled,
    Error::AuthFailed,
    Error::NoPasswordUser,
    Error::NoSpace,
];
/// The permission for these is checked in an earlier state than the one that answers.
const CHECKED_EARLY: [&str; 7] = [
    "LeaseGrant",
    "LeaseKeepAlive",
    "LeaseTimeToLive",
    "LeaseLeases",
    "Alarm",
    "Status",
    "MemberList",
];
/// A call of these methods can fail with these errors after its permission was checked.
const LATE_REFUSALS: [Error; 2] = [Error::NoSpace, Error::LeaseExist];
/// No state of the model decides these. Other checkers find the causes of a refused token and of CORRUPT.
pub(super) const UNJUDGED: [Error; 4] = [
    Error::InvalidAuthToken,
    Error::AuthOldRevision,
    Error::Corrupt,
    Error::NotSupportedForLearner,
];
/// The most bytes that a member adds to a request before it checks the size.
const ENVELOPE_BYTES_MAX: usize = 20;
const REPORT_DELAY: Micros = 1_000_000;
/// In seconds. A member raises a lower TTL to its minimum, which is at most this.
const TTL_MIN_MAX: i64 = 10;

#[derive(Debug, Clone, Default)]
pub struct Options {
    /// A period without faults. Within it, every call must get the model's answer, and soon.
    pub healthy: Range<Micros>,
    /// The longest time that an answer or an event may take in that period.
    pub latency_max: Micros,
    /// A call that walks a range of keys may take this long, even if that exceeds `latency_max`.
    pub walk_time: Micros,
    /// Whether a write may be refused for the quota before there is an alarm.
    pub has_quota: bool,
    /// `--max-request-bytes`, if a call can reach it.
    pub request_bytes_max: Option<usize>,
    /// A limit that all members have, and that only the callers reach.
    pub limit: Option<ClientLimit>,
    /// Whether a call may be refused because other calls use up the memory budget.
    pub may_lack_memory: bool,
    /// How long a simple token may be idle. A signed token is valid for twice this time.
    pub token_ttl: Option<Micros>,
    /// When members have started, or installed a snapshot.
    pub state_loads: Vec<Micros>,
    /// Whether the members' clocks keep their rate and never jump.
    pub has_true_clocks: bool,
    /// Whether the cluster has only one member, so that a proxy cannot turn to one that lags.
    pub has_one_member: bool,
    /// Whether the endpoint is a proxy with `--experimental-serializable-ordering`.
    pub orders_reads: bool,
    /// Whether the cluster always has several voters.
    pub needs_quorum: bool,
}

impl Options {
    /// Whether a member has started or installed a snapshot in this period. That member forgets simple tokens and may
    /// lag. The period is extended, because a member may answer before it reports the event.
    pub(super) fn has_load_between(&self, begin: Position, end: Position) -> bool {
        self.state_loads.iter().any(|time| (begin.time..end.time + REPORT_DELAY).contains(time))
    }

    pub(super) fn is_healthy(&self, begin: Position, end: Position) -> bool {
        self.healthy.start <= begin.time && end.time < self.healthy.end
    }

    /// Whether the cluster needs a quorum of several members, and none has replied in this period.
    pub(super) fn lacks_quorum(&self, begin: Position, end: Position) -> bool {
        let contacts = |at: Position| (at.committed, at.confirmations);
        self.needs_quorum && contacts(begin) == contacts(end)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Problem {
    pub period: Range<Micros>,
    /// The same for all occurrences of a bug, as far as possible.
    pub summary: String,
    pub details: String,
}

/// Returns the earliest problem.
pub fn check(timeline: &Timeline, calls: &Calls, options: &Options) -> Option<Problem> {
    let recorded = calls.lock();
    let mut problems = Vec::from_iter(check_log(timeline));
    problems.extend(check_expiries(timeline).filter(|_| options.has_true_clocks));
    problems.extend(check_answers(timeline, &recorded.calls, options));
    for call in &recorded.calls {
        let checked = check_header(timeline, call)
            .and_then(|()| check_tokens::check_age(timeline, &recorded, call, options))
            .and_then(|()| check_tokens::check_refusal(timeline, call, options))
            .and_then(|()| check_proxy::check(timeline, &recorded.calls, call, options))
            .and_then(|()| check_locks::check(timeline, call, options))
            .and_then(|()| check_limits::check(timeline, &recorded.calls, call, options.limit))
            .and_then(|()| check_quorum(call, options))
            .and_then(|()| check_service(call, options));
        let time = || format!("the call took {} µs", call.end.time - call.begin.time);
        problems.extend(checked.err().map(|summary| problem(call, summary, &time())));
    }
    problems.extend(recorded.probes.iter().filter_map(|it| health::check(timeline, it, options)));
    let streams = recorded.streams.iter();
    problems.extend(streams.filter_map(|it| check_watches::check(timeline, it, options).err()));
    problems.into_iter().min_by_key(|problem| problem.period.end)
}

fn check_log(timeline: &Timeline) -> Option<Problem> {
    let mut pairs = timeline.entries().iter().zip(&timeline.moments()[1..]);
    let (entry, moment) = pairs.find(|(entry, moment)| entry.revision != moment.revision)?;
    let method = entry.command.as_ref().map_or("an empty entry", |command| command.method);
    Some(Problem {
        period: entry.time..entry.time,
        summary: format!(
            "after {method} in the log, a member and the model have different revisions"
        ),
        details: format!("the model has {} after {entry:?}", moment.revision),
    })
}

/// The history checkers skip a lease whose id is granted again.
fn check_expiries(timeline: &Timeline) -> Option<Problem> {
    let mut granted = BTreeMap::new();
    for (entry, states) in timeline.entries().iter().zip(timeline.moments().windows(2)) {
        let (before, after) = (&states[0].tables.leases, &states[1].tables.leases);
        let Some(command) = entry.command.as_ref().filter(|_| before.len() != after.len()) else {
            continue;
        };
        if command.method == "LeaseGrant" {
            granted.insert(decode::<LeaseGrantRequest>(&command.request).id, entry.time);
        } else if command.by == Requester::Cluster {
            let id = decode::<LeaseRevokeRequest>(&command.request).id;
            if (entry.time - granted[&id] + 1_000) / 1_000_000 < before[&id].unsigned_abs() {
                let (summary, details) =
                    ("a lease expires before its TTL".to_owned(), format!("lease {id}"));
                return Some(Problem { period: granted[&id]..entry.time, summary, details });
            }
        }
    }
    None
}

/// A call that no state has explained yet.
struct Open<'a> {
    call: &'a Call,
    answer: Result<&'a [u8], &'a Status>,
    command: Command,
    /// The places in the timeline of the first state that the member may have had, of the first one that may answer,
    /// and of the last one.
    local: usize,
    first: usize,
    last: usize,
    /// Whether the credential was valid in some state so far, and whether authentication was disabled in one.
    was_valid: bool,
    was_disabled: bool,
    difference: Option<String>,
}

fn check_answers(timeline: &Timeline, calls: &[Call], options: &Options) -> Option<Problem> {
    let mut waiting: Vec<_> =
        calls.iter().filter_map(|it| Open::new(timeline, it, options)).collect();
    waiting.sort_by_key(|open| std::cmp::Reverse(open.local));
    let (mut store, mut active) = (Store::default(), Vec::new());
    let first_call = calls.iter().map(|call| call.begin.committed).min()?;
    for place in 0..timeline.moments().len() {
        active.extend(std::iter::from_fn(|| waiting.pop_if(|open| open.local <= place)));
        let entry = timeline.entries().get(place);
        let command = entry.and_then(|entry| entry.command.as_ref());
        let next = command.and_then(|command| Some((command, store.predict(command).1?)));
        active.retain_mut(|open| !open.is_explained(&mut store, place, next.as_ref(), timeline));
        if let Some(open) = active.iter().find(|open| open.last <= place) {
            let difference = open.difference.as_deref().unwrap_or("no state has its revision");
            let summary = match open.answer {
                Ok(_) => "has a wrong response".to_owned(),
                Err(status) => format!("fails with \"{}\"", status.message()),
            };
            return Some(problem(open.call, summary, difference));
        }
        if let Some((entry, (command, effect))) = entry.zip(next.as_ref())
            && entry.index > first_call
            && Store::changes_accounts(command.method)
            && !calls.iter().any(|call| may_cause(&mut store, call, entry.index, effect))
        {
            let summary = format!("{} takes effect, but no call explains it", command.method);
            return Some(Problem {
                period: entry.time..entry.time,
                summary,
                details: format!("{entry:?}"),
            });
        }
        command.into_iter().for_each(|command| store.apply(command));
    }
    None
}

fn may_cause(store: &mut Store, call: &Call, index: u64, effect: &Effect) -> bool {
    let is_in_time = match &call.answer {
        Some(Ok(_)) => index <= call.end.committed,
        Some(Err(status)) => is_outage(status),
        None => true,
    };
    let command = || Command { by: Requester::Cluster, ..command_of(call) };
    is_in_time
        && call.begin.committed < index
        && Store::changes_accounts(call.method.name())
        && store.predict(&command()).1.as_ref() == Some(effect)
}

impl<'a> Open<'a> {
    /// `None` if the model cannot judge the answer.
    fn new(timeline: &Timeline, call: &'a Call, options: &Options) -> Option<Self> {
        let answer = call.answer.as_ref()?.as_deref();
        let error = answer.err().and_then(Error::from_status);
        let is_judged = match (answer, error) {
            (Ok(_), _) => true,
            (Err(status), _) if is_outage(status) || is_beyond_limit(status.message()) => false,
            (_, Some(Error::NoSpace)) if options.has_quota => false,
            (_, Some(Error::RequestTooLarge)) if may_be_too_large(call, options) => false,
            (_, Some(error)) if UNJUDGED.contains(&error) => false,
            (_, Some(Error::PermissionDenied | Error::UserEmpty)) => true,
            _ => Store::knows_refusals(call.method.name()),
        };
        let is_local =
            error.is_some_and(|it| LOCAL_REFUSALS.contains(&it)) || !is_linearizable(call);
        let first = if is_local { call.begin.local } else { call.begin.committed };
        let mut command = command_of(call);
        // A stream keeps the revision of its first chunk, and a compaction can overtake that revision.
        if command.method == "RangeStream" && error == Some(Error::Compacted) {
            let mut request: RangeRequest = decode(&command.request);
            if request.revision <= 0 {
                request.revision = timeline.at(first).revision;
            }
            command.request = request.encode_to_vec().into();
        }
        if let (Some(token), Requester::User { auth_revision, .. }) =
            (call.credential.token().filter(|token| token.is_signed()), &mut command.by)
        {
            *auth_revision = token.auth_revision;
        }
        is_judged.then(|| Self {
            call,
            answer,
            command,
            local: timeline.place(call.begin.local),
            first: timeline.place(first),
            last: timeline.place(call.end.committed),
            was_valid: false,
            was_disabled: false,
            difference: None,
        })
    }

    /// Whether the answer is right in the state `store`, which has this place in the timeline. A change must equal the
    /// effect of the `next` entry.
    fn is_explained(
        &mut self,
        store: &mut Store,
        place: usize,
        next: Option<&(&Command, Effect)>,
        timeline: &Timeline,
    ) -> bool {
        let (method, accounts) = (self.command.method, store.tables.accounts.clone());
        self.was_disabled |= !accounts.is_enabled;
        self.was_valid |= is_valid(&self.call.credential, &accounts);
        let is_known = self.was_valid || !accounts.is_enabled;
        let error = self.answer.err().and_then(Error::from_status);
        let was_permitted =
            self.answer.is_ok() || error.is_some_and(|it| LATE_REFUSALS.contains(&it));
        if was_permitted && is_known && CHECKED_EARLY.contains(&method) {
            let refusals = store.predict(&self.command).0.err().unwrap_or_default();
            if refusals.iter().all(|it| LATE_REFUSALS.contains(it)) {
                (self.command.by, self.was_valid) = (Requester::Cluster, true);
            }
        }
        let has_revision =
            |revision| (store.keys.revision()..=store.keys.revision() + 1).contains(&revision);
        if place < self.first || !revision_of_keys(self.call).is_none_or(has_revision) {
            return false;
        }
        // A member ignores credentials while authentication is disabled.
        let lacks_user = error == Some(Error::UserEmpty);
        let was_admitted = self.was_disabled && method == "LeaseRevoke" && !lacks_user;
        let by = if was_admitted { Requester::admitted() } else { Requester::Anonymous };
        let anonymous = Command { by, ..self.command.clone() };
        // A member may also refuse a malformed request before it looks at the token.
        let needs_no_user = ["Authenticate", "AuthStatus", "Check", "List"].contains(&method)
            || (self.answer.is_err() && !self.was_valid);
        let commands =
            [(self.was_disabled || needs_no_user, &anonymous), (self.was_valid, &self.command)];
        let mut difference = "its token is no longer valid".to_owned();
        for (_, command) in commands.into_iter().filter(|(is_possible, _)| *is_possible) {
            let (right, effect) = store.predict(command);
            let is_logged = |(logged, next): &(&Command, Effect)| {
                let is_by_user = !accounts.is_enabled
                    || command.by == Requester::Cluster
                    || logged.by.name() == command.by.name();
                place < self.last && effect.as_ref() == Some(next) && is_by_user
            };
            difference = match compare(&right, self.answer, method) {
                Ok(()) if effect.is_none() || next.is_some_and(is_logged) => return true,
                Ok(()) => "the log does not have its effect".to_owned(),
                Err(difference) => difference,
            };
        }
        if self.difference.is_none() || place <= timeline.place(self.call.begin.committed) {
            self.difference = Some(difference);
        }
        false
    }
}

pub(super) fn is_valid(credential: &Credential, accounts: &Accounts) -> bool {
    let token = credential.token();
    token.is_none_or(|it| it.is_signed() || accounts.accepts_token(&it.user, it.auth_revision))
}

fn compare(right: &Answer, given: Result<&[u8], &Status>, method: &str) -> Result<(), String> {
    match (right, given) {
        (Ok(reply), Ok(response)) => reply(response),
        (Err(reasons), Err(status))
            if reasons.iter().any(|it| it.message() == status.message()) =>
        {
            Ok(())
        }
        // These methods ask for a user before they look at the request, or after.
        (Err(_), Err(_)) if !Store::knows_refusals(method) => Ok(()),
        (Err(reasons), _) => Err(format!("it should fail with \"{}\"", reasons[0])),
        (Ok(_), Err(_)) => Err("it should succeed".to_owned()),
    }
}

/// The command for the model. It names what the member has chosen for a lease.
pub(super) fn command_of(call: &Call) -> Command {
    let (method, mut request) = (call.method.name(), call.request.clone());
    if let ("LeaseGrant", Some(Ok(response))) = (method, &call.answer) {
        let (asked, given): (LeaseGrantRequest, LeaseGrantResponse) =
            (decode(&request), decode(response));
        let id = if asked.id == 0 { given.id.max(1) } else { asked.id };
        let ttl = asked.ttl.max(given.ttl.clamp(1, TTL_MIN_MAX));
        request = LeaseGrantRequest { id, ttl }.encode_to_vec().into();
    }
    let by = call.credential.user().map_or(Requester::Anonymous, Requester::user);
    Command { method, request, by }
}

/// Whether a fault explains the error. The outcome of such a call is unknown.
pub(super) fn is_outage(status: &Status) -> bool {
    let error = Error::from_status(status);
    // Locks and elections replace every code by `Unknown`.
    match (error, error.map_or(status.code(), Error::code)) {
        (_, Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled) => true,
        (Some(error), _) => error == Error::RequestTooManyRequests,
        (None, Code::Unknown | Code::Internal | Code::ResourceExhausted) => {
            !is_beyond_limit(status.message())
        }
        (None, _) => false,
    }
}

/// Whether the memory budget has no room for the call or for its result.
fn lacks_memory(status: &Status) -> bool {
    status.code() == Code::ResourceExhausted
        || status.message() == "there is no connection available"
}

fn may_be_too_large(call: &Call, options: &Options) -> bool {
    let is_read = |op: &RequestOp| matches!(op.request, Some(request_op::Request::RequestRange(_)));
    let only_reads = |txn: TxnRequest| txn.success.iter().chain(&txn.failure).all(is_read);
    let method = call.method.name();
    options.request_bytes_max.is_some_and(|max| call.request.len() + ENVELOPE_BYTES_MAX > max)
        && (method == "Put" || (method == "Txn" && !only_reads(decode(&call.request))))
}

fn is_linearizable(call: &Call) -> bool {
    let is_local_read = |op: &RequestOp| matches!(&op.request, Some(request_op::Request::RequestRange(range)) if range.serializable);
    match call.method.name() {
        "Range" | "RangeStream" => !decode::<RangeRequest>(&call.request).serializable,
        "MemberList" => {
            decode::<MemberListRequest>(&call.request).linearizable
                && !is_from_proxy(header(call).as_ref())
        }
        "Txn" => {
            let txn: TxnRequest = decode(&call.request);
            !txn.success.iter().chain(&txn.failure).all(is_local_read)
        }
        "Put" | "DeleteRange" | "Compact" | "LeaseGrant" | "LeaseRevoke" | "Alarm" => true,
        "LeaseKeepAlive" | "LeaseTimeToLive" => true,
        _ => ["Auth", "Lock", "Election"].contains(&call.method.parent_service().name()),
    }
}

/// The revision in the header of a response for keys.
pub(super) fn revision_of_keys(call: &Call) -> Option<i64> {
    let is_for_keys = ["Range", "Put", "DeleteRange", "Txn"].contains(&call.method.name());
    header(call).filter(|_| is_for_keys).map(|header| header.revision)
}

pub(super) fn header(call: &Call) -> Option<ResponseHeader> {
    let field = call.method.output().get_field(1).filter(|field| field.name() == "header");
    let response = field.and(call.answer.as_ref()?.as_ref().ok())?;
    // This type has only the header, so decoding skips the other fields.
    decode::<AuthEnableResponse>(response).header
}

fn check_header(timeline: &Timeline, call: &Call) -> Result<(), String> {
    // Endpoint 0 is the proxy.
    if call.member != 0 && is_from_proxy(header(call).as_ref()) {
        return Err("has an empty header".to_owned());
    }
    // As in etcd, the responses about members have no revision.
    let has_revision = call.method.parent_service().name() != "Cluster";
    let Some(header) = header(call).filter(|_| has_revision) else { return Ok(()) };
    // The leader answers these, but the called member adds the header.
    let is_forwarded = ["LeaseKeepAlive", "LeaseTimeToLive"].contains(&call.method.name());
    let is_current = is_linearizable(call) && !is_forwarded;
    let first = if is_current { call.begin.committed } else { call.begin.local };
    let revisions = timeline.at(first).revision..=timeline.at(call.end.committed).revision;
    if revisions.contains(&header.revision) && header.cluster_id != 0 && header.member_id != 0 {
        return Ok(());
    }
    Err("has a wrong header".to_owned())
}

/// A linearizable call needs a reply from a quorum between its begin and its end. A member that skips this step usually
/// still gives the right answer, so a check of the answer alone would rarely find the bug.
fn check_quorum(call: &Call, options: &Options) -> Result<(), String> {
    match call.answer {
        Some(Ok(_)) if options.lacks_quorum(call.begin, call.end) && is_linearizable(call) => {
            Err("succeeds without asking a quorum".to_owned())
        }
        _ => Ok(()),
    }
}

/// Timers and retries hide a lost wake-up: the answer is still right, but late.
fn check_service(call: &Call, options: &Options) -> Result<(), String> {
    // A renewal polls while the lease begins or ends.
    let (method, may_wait) = (call.method.name(), ["Compact", "LeaseKeepAlive"]);
    let is_quick = Store::knows_refusals(method) && !may_wait.contains(&method)
        || ["Status", "MemberList"].contains(&method);
    let walks = ["Range", "RangeStream", "DeleteRange", "Txn", "Leader"].contains(&method);
    let limit = options.latency_max.max(if walks { options.walk_time } else { 0 });
    match &call.answer {
        _ if !options.is_healthy(call.begin, call.end) || !is_quick => Ok(()),
        Some(Err(status)) if options.may_lack_memory && lacks_memory(status) => Ok(()),
        Some(Err(status)) if is_outage(status) => {
            Err(format!("fails with \"{}\" in a healthy cluster", status.message()))
        }
        _ if !call.is_slow && call.end.time - call.begin.time > limit => {
            Err("is slow in a healthy cluster".to_owned())
        }
        _ => Ok(()),
    }
}

pub(super) fn json(kind: MessageDescriptor, bytes: &[u8]) -> String {
    let message = DynamicMessage::decode(kind, bytes).ok();
    message.and_then(|message| serde_json::to_string(&message).ok()).unwrap_or_default()
}

fn problem(call: &Call, summary: String, difference: &str) -> Problem {
    let response = call.answer.as_ref().and_then(|answer| answer.as_ref().ok());
    let response = response.map_or("none".to_owned(), |it| json(call.method.output(), it));
    Problem {
        period: call.begin.time..call.end.time,
        summary: format!("{} {summary}", call.method.name()),
        details: format!(
            "{difference}; {:?} sent {:.600} to member {} between the log indexes {} and {}; response: {response:.600}",
            call.credential.user().unwrap_or("nobody"),
            json(call.method.input(), &call.request),
            call.member,
            call.begin.committed,
            call.end.committed,
        ),
    }
}
