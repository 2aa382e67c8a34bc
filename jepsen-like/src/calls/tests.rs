//! Tests that the checker rejects wrong answers. `differential model` shows that it accepts those of etcd.

use detcd_api::Error;
use detcd_api::authpb::Permission;
use detcd_api::authpb::permission::Type;
use detcd_api::etcdserverpb::*;
use detcd_api::mvccpb::{Event, KeyValue};
use detcd_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse,
};
use detcd_api::v3lockpb::{LockResponse, UnlockRequest, UnlockResponse};
use prost::Message;

use super::*;

const SECOND: Micros = 1_000_000;

#[derive(Default)]
struct Cluster(Timeline);

impl Cluster {
    /// Has the values `1` and `2` of the key `a` at the indexes 1 and 2, which are the revisions 2 and 3.
    fn with_two_puts() -> Self {
        let mut cluster = Self::default();
        cluster.commit("Put", &PutRequest::new("a", "1"));
        cluster.commit("Put", &PutRequest::new("a", "2"));
        cluster
    }

    /// One entry is committed per second.
    fn commit(&mut self, method: &'static str, request: &impl Message) -> u64 {
        let command = Command::of_cluster(method, request);
        let mut store = self.0.store().clone();
        store.apply(&command);
        let (index, revision) = (self.0.entries().len() as u64 + 1, store.keys.revision());
        self.0.push(Entry { index, time: index * SECOND, revision, command: Some(command) });
        index
    }

    fn judge(&self, calls: Vec<Call>, streams: Vec<WatchStream>) -> Option<String> {
        let options = Options { has_true_clocks: true, has_one_member: true, ..Options::default() };
        self.judge_with(Recorded { calls, streams, ..Recorded::default() }, &options)
    }

    fn judge_with(&self, recorded: Recorded, options: &Options) -> Option<String> {
        check(&self.0, &Calls(Arc::new(Mutex::new(recorded))), options).map(|it| it.summary)
    }

    fn accepts(&self, call: Call) -> bool {
        self.judge(vec![call], Vec::new()).is_none()
    }
}

fn at(index: u64) -> Position {
    Position { time: index * SECOND, local: 0, committed: index, confirmations: 0 }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, cluster_id: 1, member_id: 1, raft_term: 1 })
}

fn call(
    method: &str,
    request: &impl Message,
    indexes: [u64; 2],
    answer: Result<impl Message, Error>,
) -> Call {
    Call {
        method: methods::named(method),
        request: request.encode_to_vec().into(),
        credential: Credential::None,
        member: 1,
        begin: at(indexes[0]),
        end: at(indexes[1]),
        is_slow: false,
        answer: Some(answer.map(|it| it.encode_to_vec().into()).map_err(Status::from)),
    }
}

/// The key `a` with this version.
fn kv(version: i64) -> KeyValue {
    let (key, value) = ("a".into(), version.to_string().into());
    KeyValue { key, value, create_revision: 2, mod_revision: version + 1, version, lease: 0 }
}

fn read(version: i64, serializable: bool, indexes: [u64; 2]) -> Call {
    let request = RangeRequest { key: "a".into(), serializable, ..Default::default() };
    let response = RangeResponse {
        header: header(version + 1),
        kvs: vec![kv(version)],
        count: 1,
        more: false,
    };
    call("Range", &request, indexes, Ok(response))
}

#[test]
fn only_a_request_beyond_the_limit_is_too_large() {
    let put = PutRequest::new("a", vec![0; 1_000]);
    for (request_bytes_max, is_right) in [(None, false), (Some(1_026), false), (Some(1_025), true)]
    {
        let calls = vec![call("Put", &put, [2, 2], Err::<PutResponse, _>(Error::RequestTooLarge))];
        let recorded = Recorded { calls, ..Recorded::default() };
        let options = Options { request_bytes_max, ..Options::default() };
        assert_eq!(Cluster::with_two_puts().judge_with(recorded, &options).is_none(), is_right);
    }
}

#[test]
fn a_linearizable_read_or_health_check_needs_a_quorum() {
    let (cluster, options) =
        (Cluster::with_two_puts(), Options { needs_quorum: true, ..Options::default() });
    for (serializable, confirmations, is_right) in
        [(false, 0, false), (false, 1, true), (true, 0, true)]
    {
        let mut call = read(2, serializable, [2, 2]);
        call.end.confirmations = confirmations;
        let (page, Call { begin, end, .. }) = (&health::PAGES[usize::from(serializable)], &call);
        let probes =
            vec![health::Probe { page, member: 1, begin: *begin, end: *end, passes: true }];
        for recorded in [
            Recorded { calls: vec![call], ..Recorded::default() },
            Recorded { probes, ..Recorded::default() },
        ] {
            assert_eq!(cluster.judge_with(recorded, &options).is_none(), is_right);
        }
    }
}

#[test]
fn a_read_shows_a_state_between_its_call_and_its_return() {
    let cluster = Cluster::with_two_puts();
    for (version, serializable, indexes, is_right) in [
        (1, false, [1, 2], true),
        (2, false, [1, 2], true),
        (1, false, [2, 2], false),
        (1, true, [2, 2], true),
        (2, true, [1, 1], false),
    ] {
        assert_eq!(
            cluster.accepts(read(version, serializable, indexes)),
            is_right,
            "{version} {indexes:?}"
        );
    }
}

#[test]
fn an_acknowledged_write_is_in_the_log() {
    let cluster = Cluster::with_two_puts();
    let put = |value| {
        let response = PutResponse { header: header(3), prev_kv: None };
        call("Put", &PutRequest::new("a", value), [1, 2], Ok(response))
    };
    assert!(cluster.accepts(put("2")));
    assert!(!cluster.accepts(put("lost")));
}

#[test]
fn a_cached_read_shows_the_writes_that_its_endpoint_has_acknowledged() {
    let cluster = Cluster::with_two_puts();
    let response = PutResponse { header: header(3), prev_kv: None };
    let put = call("Put", &PutRequest::new("a", "2"), [1, 2], Ok(response));
    for (version, indexes, is_right) in [(1, [1, 3], true), (2, [3, 3], true), (1, [3, 3], false)] {
        let problem = cluster.judge(vec![put.clone(), read(version, true, indexes)], Vec::new());
        assert_eq!(problem.is_none(), is_right, "{version} {indexes:?}");
    }
}

#[test]
fn a_cached_read_shows_an_acknowledged_unlock() {
    let mut cluster = Cluster::with_two_puts();
    cluster.commit("DeleteRange", &DeleteRangeRequest::key("a"));
    let request = UnlockRequest { key: "a".into() };
    let unlock = call("Unlock", &request, [2, 3], Ok(UnlockResponse { header: header(4) }));
    for (indexes, is_right) in [([3, 4], true), ([4, 4], false)] {
        let problem = cluster.judge(vec![unlock.clone(), read(2, true, indexes)], Vec::new());
        assert_eq!(problem.is_none(), is_right, "{indexes:?}");
    }
}

#[test]
fn a_proxy_that_orders_reads_never_goes_back() {
    for (orders_reads, indexes, is_right) in
        [(true, [2, 3], true), (true, [3, 3], false), (false, [3, 3], true)]
    {
        let calls = vec![read(2, true, [2, 2]), read(1, true, indexes)];
        let recorded = Recorded { calls, ..Recorded::default() };
        let options = Options { orders_reads, ..Options::default() };
        assert_eq!(Cluster::with_two_puts().judge_with(recorded, &options).is_none(), is_right);
    }
}

#[test]
fn a_simple_token_may_be_refused_only_after_its_revocation() {
    let mut cluster = Cluster::default();
    let root = || "root".to_owned();
    cluster.commit("UserAdd", &AuthUserAddRequest::new("root", "x"));
    cluster.commit("UserGrantRole", &AuthUserGrantRoleRequest { user: root(), role: root() });
    let issued = cluster.commit("AuthEnable", &AuthEnableRequest {});
    let token = Arc::new(Token {
        user: root(),
        text: "simple.3".into(),
        requested: at(issued),
        received: at(issued),
        auth_revision: cluster.0.store().tables.accounts.revision,
    });
    let refused = |index| {
        let answer = Err::<RangeResponse, _>(Error::InvalidAuthToken);
        let call = call("Range", &RangeRequest::key("a"), [index; 2], answer);
        Call { credential: Credential::Token(token.clone()), ..call }
    };
    assert!(!cluster.accepts(refused(issued)));
    let change =
        AuthUserChangePasswordRequest { name: root(), password: "y".into(), ..Default::default() };
    let revoked = cluster.commit("UserChangePassword", &change);
    assert!(cluster.accepts(refused(revoked)));
}

#[test]
fn an_error_needs_its_cause_unless_a_fault_explains_it() {
    let cluster = Cluster::with_two_puts();
    for (revision, error, is_right) in [
        (9, Error::FutureRev, true),
        (2, Error::FutureRev, false),
        (9, Error::Compacted, false),
        (2, Error::PermissionDenied, false),
        (2, Error::NoLeader, true),
    ] {
        let request = RangeRequest { key: "a".into(), revision, ..Default::default() };
        let call = call("Range", &request, [2, 2], Err::<RangeResponse, _>(error));
        assert_eq!(cluster.accepts(call), is_right, "{revision} {error:?}");
    }
}

#[test]
fn a_permission_counts_until_it_is_revoked() {
    let mut cluster = Cluster::with_two_puts();
    for name in ["root", "ann"] {
        cluster.commit("UserAdd", &AuthUserAddRequest::new(name, "x"));
        cluster.commit("RoleAdd", &AuthRoleAddRequest { name: name.into() });
        cluster.commit(
            "UserGrantRole",
            &AuthUserGrantRoleRequest { user: name.into(), role: name.into() },
        );
    }
    let perm =
        Some(Permission { perm_type: Type::Read.into(), key: "a".into(), ..Default::default() });
    cluster.commit(
        "RoleGrantPermission",
        &AuthRoleGrantPermissionRequest { name: "ann".into(), perm },
    );
    let permitted = cluster.commit("AuthEnable", &AuthEnableRequest {});
    let by = |credential, index| {
        let position = Position { local: index, ..at(index) };
        Call { credential, begin: position, ..read(2, false, [index; 2]) }
    };
    assert!(cluster.accepts(by(Credential::Certificate("ann"), permitted)));
    assert!(!cluster.accepts(by(Credential::None, permitted)));
    let revoked = cluster.commit("RoleDelete", &AuthRoleDeleteRequest { role: "ann".into() });
    assert!(!cluster.accepts(by(Credential::Certificate("ann"), revoked)));
    let unexplained =
        cluster.judge(vec![by(Credential::Certificate("ann"), permitted)], Vec::new());
    assert_eq!(unexplained.unwrap(), "RoleDelete takes effect, but no call explains it");
}

#[test]
fn a_lease_with_a_reused_id_lives_for_its_ttl() {
    let mut cluster = Cluster::default();
    for (ttl, is_right) in [(1, true), (2, false)] {
        cluster.commit("LeaseGrant", &LeaseGrantRequest { id: 7, ttl });
        cluster.commit("LeaseRevoke", &LeaseRevokeRequest { id: 7 });
        assert_eq!(cluster.judge(Vec::new(), Vec::new()).is_none(), is_right, "{ttl}");
    }
}

/// Judges a watcher that gets one response for each of these versions of the key `a`, with its flag `fragment`.
/// Version 0 is a progress notification.
fn judge_watch(responses: &[(i64, bool)]) -> Option<String> {
    let (key, fragment) = ("a".into(), true);
    let create = WatchCreateRequest { key, start_revision: 1, fragment, ..Default::default() };
    let request = WatchRequest::from(create);
    let response = WatchResponse { header: header(3), ..Default::default() };
    let event = |&(version, fragment): &(i64, bool)| {
        let event = (version > 0).then(|| Event { kv: Some(kv(version)), ..Default::default() });
        WatchResponse { events: Vec::from_iter(event), fragment, ..response.clone() }
    };
    let created = WatchResponse { created: true, ..response.clone() };
    let received =
        [created].into_iter().chain(responses.iter().map(event)).map(WatchMessage::Received);
    let messages = [WatchMessage::Sent(request)].into_iter().chain(received);
    let messages = messages.map(|message| (at(2), message)).collect();
    let stream = WatchStream { credential: Credential::None, member: 1, opened: at(2), messages };
    Cluster::with_two_puts().judge(Vec::new(), vec![stream])
}

#[test]
fn a_watcher_gets_each_event_once_and_in_order() {
    let wrong = Some("a watcher gets wrong events");
    for (versions, problem) in [
        (&[1, 2, 0][..], None),
        (&[1], None),
        (&[2], wrong),
        (&[1, 1], wrong),
        (&[2, 1], wrong),
        (&[1, 0], Some("a watcher is told of progress before its events")),
    ] {
        let responses = Vec::from_iter(versions.iter().map(|it| (*it, false)));
        assert_eq!(judge_watch(&responses).as_deref(), problem, "{versions:?}");
    }
}

#[test]
fn only_a_fragment_before_further_events_announces_another() {
    assert!(judge_watch(&[(1, true), (2, false)]).is_none());
    assert!(judge_watch(&[(1, true), (2, true)]).is_some());
}

/// The keys `l/1` and `l/2` are created at the indexes 1 and 2, and deleted at the indexes 4 and 7.
fn two_waiters() -> Cluster {
    let mut cluster = Cluster::default();
    for key in ["l/1", "l/2", "other", "-l/1", "other", "other", "-l/2"] {
        match key.strip_prefix('-') {
            Some(key) => cluster.commit("DeleteRange", &DeleteRangeRequest::key(key)),
            None => cluster.commit("Put", &PutRequest::new(key, "")),
        };
    }
    cluster
}

fn second_waiter(value: &'static str) -> CampaignRequest {
    CampaignRequest { name: "l".into(), lease: 2, value: value.into() }
}

#[test]
fn a_lock_is_granted_only_to_the_oldest_key() {
    for (key, indexes, is_right) in [
        ("l/2", [1, 4], true),
        ("l/2", [1, 3], false),
        ("l/2", [7, 7], false),
        ("l/1", [1, 4], false),
    ] {
        let response = LockResponse { header: header(indexes[1] as i64 + 1), key: key.into() };
        let lock = call("Lock", &second_waiter(""), indexes, Ok(response));
        assert_eq!(two_waiters().accepts(lock), is_right, "{key} {indexes:?}");
    }
}

#[test]
fn a_candidate_leads_with_its_value_after_its_predecessors() {
    for (value, rev, last, problem) in [
        ("", 3, 4, None),
        ("", 3, 3, Some("Campaign succeeds before its turn")),
        ("", 2, 4, Some("Campaign returns a wrong key")),
        ("new", 3, 4, Some("Campaign does not store its value")),
    ] {
        let leader = Some(LeaderKey { name: "l".into(), key: "l/2".into(), rev, lease: 2 });
        let response = CampaignResponse { header: header(3), leader };
        let campaign = call("Campaign", &second_waiter(value), [1, last], Ok(response));
        assert_eq!(two_waiters().judge(vec![campaign], Vec::new()).as_deref(), problem);
    }
}

#[test]
fn a_waiting_call_ends_with_its_turn_or_deletes_its_key() {
    let options = Options { healthy: 0..9 * SECOND, latency_max: SECOND / 2, ..Options::default() };
    for (indexes, problem) in [
        ([0, 2], Some("Lock leaves its key behind")),
        ([0, 3], None),
        ([0, 4], None),
        ([0, 5], Some("Lock waits although its turn has come")),
    ] {
        let lock = call("Lock", &second_waiter(""), indexes, Ok(()));
        let recorded =
            Recorded { calls: vec![Call { answer: None, ..lock }], ..Recorded::default() };
        assert_eq!(two_waiters().judge_with(recorded, &options).as_deref(), problem, "{indexes:?}");
    }
}

#[test]
fn a_refusal_of_a_lock_or_an_election_needs_its_cause() {
    for (method, error, indexes, is_right) in [
        ("Lock", Error::SessionExpired, [1, 7], true),
        ("Lock", Error::SessionExpired, [1, 6], false),
        ("Lock", Error::ElectionNotLeader, [1, 7], false),
        ("Campaign", Error::ElectionNotLeader, [1, 7], true),
        ("Campaign", Error::LeaseNotFound, [1, 2], true),
        ("Campaign", Error::NoSpace, [1, 2], false),
        ("Campaign", Error::Compacted, [1, 2], false),
        ("Unlock", Error::KeyNotFound, [1, 2], false),
        ("Unlock", Error::NoLeader, [1, 2], true),
    ] {
        let answer = Some(Err(Status::unknown(error.message())));
        let call = Call { answer, ..call(method, &second_waiter(""), indexes, Ok(())) };
        assert_eq!(two_waiters().accepts(call), is_right, "{method} {error:?} {indexes:?}");
    }
}

#[test]
fn a_client_limit_refuses_exactly_the_writes_beyond_it() {
    let mut cluster = Cluster::with_two_puts();
    let request = PutRequest::new("ab", "1");
    cluster.commit("Put", &request);
    let mut passed =
        call("Put", &request, [2, 3], Ok(PutResponse { header: header(4), prev_kv: None }));
    passed.begin.local = 2;
    let answer = Some(Err(Status::resource_exhausted("delete keys, or raise --client-limits")));
    let refused = Call { answer, end: at(2), ..passed.clone() };
    for (resource, max, has_room) in [
        (Resource::Keys, 1, false),
        (Resource::Keys, 2, true),
        (Resource::Bytes, 4, false),
        (Resource::Bytes, 5, true),
    ] {
        let limit = Some(ClientLimit { subject: LimitSubject::Prefix("a"), resource, max });
        let accepts = |calls: &[&Call]| {
            let calls = calls.iter().copied().cloned().collect();
            let options = Options { limit, ..Options::default() };
            cluster.judge_with(Recorded { calls, ..Recorded::default() }, &options).is_none()
        };
        assert_eq!((accepts(&[&passed]), accepts(&[&refused])), (has_room, !has_room), "{limit:?}");
        assert!(accepts(&[&refused, &refused]), "another write is in flight");
    }
    assert!(!cluster.accepts(refused));
}

#[test]
fn the_leader_of_an_election_is_its_oldest_key() {
    let request = LeaderRequest { name: "l".into() };
    for (index, is_right) in [(3, false), (4, true)] {
        let (key, value) = ("l/2".into(), Bytes::new());
        let kv = KeyValue { key, value, create_revision: 3, mod_revision: 3, version: 1, lease: 0 };
        let response = LeaderResponse { header: header(index as i64 + 1), kv: Some(kv) };
        let leader = call("Leader", &request, [index; 2], Ok(response));
        assert_eq!(two_waiters().accepts(leader), is_right, "{index}");
    }
    for (index, is_right) in [(6, false), (7, true)] {
        let none = call("Leader", &request, [index; 2], Err::<(), _>(Error::ElectionNoLeader));
        assert_eq!(two_waiters().accepts(none), is_right, "{index}");
    }
}

#[test]
fn the_status_and_the_health_pages_show_an_alarm() {
    let mut cluster = Cluster::with_two_puts();
    let (action, alarm) = (alarm_request::AlarmAction::Activate.into(), AlarmType::Nospace.into());
    let raised = cluster.commit("Alarm", &AlarmRequest { action, alarm, member_id: 1 });
    let options = Options { healthy: 0..9 * SECOND, latency_max: SECOND, ..Options::default() };
    let [health, .., livez] = &health::PAGES;
    for index in [raised - 1, raised] {
        let (now, has_alarm) = (Position { local: index, ..at(index) }, index == raised);
        let accepts = |recorded| cluster.judge_with(recorded, &options).is_none();
        for passes in [false, true] {
            for (page, is_right) in [(health, passes != has_alarm), (livez, passes)] {
                let probes = vec![health::Probe { page, member: 1, begin: now, end: now, passes }];
                assert_eq!(accepts(Recorded { probes, ..Recorded::default() }), is_right);
            }
            let errors = Vec::from_iter((!passes).then(|| "memberID:1 alarm:NOSPACE ".to_owned()));
            let response = StatusResponse { header: header(3), errors, ..Default::default() };
            let calls = vec![Call { begin: now, ..call("Status", &(), [index; 2], Ok(response)) }];
            assert_eq!(accepts(Recorded { calls, ..Recorded::default() }), passes != has_alarm);
        }
    }
}

#[test]
fn calls_about_members_follow_the_membership_in_the_log() {
    let list = |members: &[(u64, bool)]| {
        let member = |&(id, is_learner)| Member { id, is_learner, ..Member::default() };
        MemberListResponse { header: None, members: members.iter().map(member).collect() }
    };
    let mut cluster = Cluster::default();
    cluster.commit("ConfChange", &list(&[(1, false)]));
    cluster.commit("ConfChange", &list(&[(1, false), (2, true)]));
    for (members, linearizable, is_right) in [
        (&[(1, false), (2, true)][..], true, true),
        (&[(1, true), (2, true)], true, false),
        (&[(1, false)], true, false),
        (&[(1, false)], false, true),
        (&[(3, false)], false, false),
    ] {
        let request = MemberListRequest { linearizable };
        let mut call = call("MemberList", &request, [2, 2], Ok(list(members)));
        call.begin.local = 1;
        assert_eq!(cluster.accepts(call), is_right, "{members:?} {linearizable}");
    }
    let own_list = MemberListResponse { header: Some(Default::default()), ..list(&[(0, false)]) };
    let listing = || call("MemberList", &(), [2, 2], Ok(own_list.clone()));
    assert!(cluster.accepts(Call { member: 0, ..listing() }) && !cluster.accepts(listing()));
    for (id, answer, is_right) in [
        (2, Ok(MemberRemoveResponse::default()), true),
        (3, Ok(MemberRemoveResponse::default()), false),
        (3, Err(Error::PermissionDenied), false),
    ] {
        let mut call = call("MemberRemove", &MemberRemoveRequest { id }, [2, 2], answer.clone());
        call.begin.local = 1;
        assert_eq!(cluster.accepts(call), is_right, "{id} {answer:?}");
    }

    // A member that lags admits a call by its own state.
    cluster.commit("UserAdd", &AuthUserAddRequest::new("root", "x"));
    let grant = AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    cluster.commit("UserGrantRole", &grant);
    let enabled = cluster.commit("AuthEnable", &AuthEnableRequest {});
    let (members, request) = (list(&[(1, false)]), MemberListRequest { linearizable: true });
    let last = cluster.commit("ConfChange", &members);
    for local in [enabled - 1, enabled] {
        let mut call = call("MemberList", &request, [last; 2], Ok(members.clone()));
        call.begin.local = local;
        assert_eq!(cluster.accepts(call), local < enabled);
    }
}
