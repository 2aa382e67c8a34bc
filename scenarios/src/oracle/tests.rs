//! Tests that the oracle rejects wrong answers. The drill `oracle` shows that it accepts the store's.

use detcd_api::authpb::Permission;
use detcd_api::authpb::permission::Type;
use detcd_api::etcdserverpb::*;

use super::*;

const REVISION: i64 = 5;

/// A response with only a header.
fn done(revision: i64) -> Result<Vec<u8>, Error> {
    let header = Some(ResponseHeader { revision, ..Default::default() });
    Ok(AuthEnableResponse { header }.encode_to_vec())
}

impl Oracle {
    fn judge(
        &mut self,
        (method, user): (&str, Option<&str>),
        request: &impl Message,
        answer: Result<Vec<u8>, Error>,
    ) -> Result<(), String> {
        let (request, answer) =
            (request.encode_to_vec(), answer.map(Into::into).map_err(Into::into));
        assert!(self.knows(method, &request, user));
        self.check(&Exchange {
            method,
            user,
            request: &request,
            answer: &answer,
            is_proxied: false,
        })
    }
}

/// The user ann may read `a` and the range from `b` to `f`, through two permissions.
fn with_ann() -> Oracle {
    let mut oracle = Oracle::new(REVISION, 1);
    for name in ["root", "ann"] {
        oracle
            .judge(("UserAdd", None), &AuthUserAddRequest::new(name, "x"), done(REVISION))
            .unwrap();
        oracle
            .judge(("RoleAdd", None), &AuthRoleAddRequest { name: name.into() }, done(REVISION))
            .unwrap();
        let grant = AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
        oracle.judge(("UserGrantRole", None), &grant, done(REVISION)).unwrap();
    }
    for (key, end) in [("a", ""), ("b", "d"), ("d", "f")] {
        let perm =
            Permission { perm_type: Type::Read.into(), key: key.into(), range_end: end.into() };
        let grant = AuthRoleGrantPermissionRequest { name: "ann".into(), perm: Some(perm) };
        oracle.judge(("RoleGrantPermission", None), &grant, done(REVISION)).unwrap();
    }
    oracle.judge(("AuthEnable", None), &AuthEnableRequest {}, done(REVISION)).unwrap();
    oracle
}

#[test]
fn a_read_needs_permissions_without_a_gap() {
    for (key, end, is_permitted) in [
        ("a", "", true),
        ("a", "a\0", true),
        ("c", "e", true),
        ("a", "c", false),
        ("b", "g", false),
        ("b", "\0", false),
    ] {
        let range = RangeRequest { range_end: end.into(), ..RangeRequest::key(key) };
        let accepts = |answer| with_ann().judge(("Range", Some("ann")), &range, answer).is_ok();
        assert_eq!(accepts(done(REVISION)), is_permitted, "{key:?} to {end:?}");
        assert_eq!(accepts(Err(Error::PermissionDenied)), !is_permitted, "{key:?} to {end:?}");
    }
}

#[test]
fn wrong_answers_are_rejected() {
    let (root, ann) = (Some("root"), Some("ann"));
    let put = PutRequest::new("a", "");
    let leased = PutRequest { lease: 7, ..put.clone() };
    let delete = AuthUserDeleteRequest { name: "nobody".into() };
    let results = [
        with_ann().judge(("Put", root), &put, done(REVISION)),
        with_ann().judge(("Put", root), &put, Err(Error::Timeout)),
        with_ann().judge(("Put", ann), &put, done(REVISION + 1)),
        with_ann().judge(("Put", root), &leased, done(REVISION + 1)),
        with_ann().judge(("UserDelete", ann), &delete, Err(Error::UserNotFound)),
        with_ann().judge(("UserList", root), &AuthUserListRequest {}, done(REVISION)),
        with_ann().judge(("Defragment", ann), &DefragmentRequest {}, done(REVISION)),
        with_ann().judge(("Status", None), &StatusRequest {}, done(REVISION)),
    ];
    assert_eq!(results.iter().position(Result::is_ok), None);
    assert_eq!(with_ann().judge(("Put", root), &put, done(REVISION + 1)), Ok(()));
}

#[test]
fn a_later_read_must_see_a_write() {
    let mut oracle = Oracle::new(REVISION, 1);
    oracle.judge(("Put", None), &PutRequest::new("a", ""), done(REVISION + 1)).unwrap();
    let problem = oracle.judge(("Range", None), &RangeRequest::key("a"), done(REVISION + 1));
    assert!(problem.unwrap_err().starts_with("kvs should be"));
}

#[test]
fn a_put_cannot_keep_a_value_that_its_transaction_has_deleted() {
    let delete = DeleteRangeRequest { key: "a".into(), range_end: "\0".into(), prev_kv: false };
    let keep = PutRequest { ignore_value: true, ..PutRequest::new("a", "") };
    let accepts_refusal = |success| {
        let mut oracle = Oracle::new(REVISION, 1);
        oracle.judge(("Put", None), &PutRequest::new("a", ""), done(REVISION + 1)).unwrap();
        let txn = TxnRequest { success, ..Default::default() };
        oracle.judge(("Txn", None), &txn, Err(Error::KeyNotFound)).is_ok()
    };
    assert!(accepts_refusal(vec![delete.clone().into(), keep.clone().into()]));
    assert!(!accepts_refusal(vec![keep.into(), delete.into()]));
}

#[test]
fn a_new_lease_changes_the_hash() {
    let header = Some(ResponseHeader { revision: REVISION, ..Default::default() });
    let hashed = |hash| Ok(HashResponse { header, hash }.encode_to_vec());
    let granted = LeaseGrantResponse { header, id: 1, ttl: 60, ..Default::default() };
    let mut oracle = Oracle::new(REVISION, 1);
    oracle.judge(("Hash", None), &(), hashed(7)).unwrap();
    let grant = LeaseGrantRequest { ttl: 60, id: 1 };
    oracle.judge(("LeaseGrant", None), &grant, Ok(granted.encode_to_vec())).unwrap();
    assert_eq!(oracle.judge(("Hash", None), &(), hashed(8)), Ok(()));
    assert!(oracle.judge(("Hash", None), &(), hashed(7)).is_err());
}

#[test]
fn a_watcher_gets_each_event_once_and_pauses_without_its_permission() {
    let (mut oracle, root) = (with_ann(), Some("root"));
    let mut watcher = oracle.watcher(WatchCreateRequest::key("a"), Some("ann"));
    for (key, revision) in [("a", REVISION + 1), ("b", REVISION + 2)] {
        oracle.judge(("Put", root), &PutRequest::new(key, ""), done(revision)).unwrap();
    }
    assert!(matches!(oracle.due(&mut watcher), Due::Events(events) if events.len() == 1));
    assert_eq!(oracle.due(&mut watcher), Due::Events(Vec::new()));
    let delete = AuthRoleDeleteRequest { role: "ann".into() };
    oracle.judge(("RoleDelete", root), &delete, done(REVISION + 2)).unwrap();
    assert_eq!(oracle.due(&mut watcher), Due::Suspension);
}

#[test]
fn a_request_without_an_answer_takes_effect_only_if_it_is_permitted() {
    let (oracle, put) = (with_ann(), PutRequest::new("a", "").encode_to_vec());
    let revision = |user| oracle.after("Put", &put, Some(user)).map(|it| it.revision());
    assert_eq!((revision("root"), revision("ann")), (Some(REVISION + 1), None));
    let leases = |id| {
        let grant = LeaseGrantRequest { ttl: 60, id }.encode_to_vec();
        oracle.after("LeaseGrant", &grant, Some("ann")).map(|it| it.leases)
    };
    assert_eq!((leases(7), leases(0)), (Some([(7, 60)].into()), None));
}
