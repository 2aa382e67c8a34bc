//! Tests with the exact requests that the Kubernetes API server sends (U1 to U20).

use detcd_api::Client;
use detcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use detcd_api::etcdserverpb::response_op::Response as OpResponse;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_api::mvccpb::event::EventType;
use futures_util::{StreamExt, stream};
use tonic::{Request, Streaming};

use crate::member::{self, Channel};

type Api = Client<Channel>;

/// A transaction that executes `op` if the key's mod revision is `expected`, and otherwise reads the key (U5, U6).
fn guarded(key: &str, expected: i64, op: impl Into<RequestOp>) -> TxnRequest {
    let compare = vec![Compare::modified_at(key.to_owned(), expected)];
    let failure = vec![RangeRequest::key(key.to_owned()).into()];
    TxnRequest { compare, success: vec![op.into()], failure }
}

async fn write(api: &Api, key: &str, expected: i64, value: &str, lease: i64) -> TxnResponse {
    let put = PutRequest { lease, ..PutRequest::new(key.to_owned(), value.to_owned()) };
    api.kv().txn(guarded(key, expected, put)).await.unwrap().into_inner()
}

fn revision(header: Option<ResponseHeader>) -> i64 {
    header.unwrap().revision
}

/// The range response from the failure branch of a transaction.
fn conflict(response: &TxnResponse) -> &RangeResponse {
    assert!(!response.succeeded);
    let Some(OpResponse::ResponseRange(range)) = &response.responses[0].response else {
        panic!("{response:?}")
    };
    range
}

async fn list(api: &Api, from: &str, limit: i64, revision: i64) -> RangeResponse {
    let pods = RangeRequest::between(from.to_owned(), "/registry/pods0");
    api.kv().range(RangeRequest { limit, revision, ..pods }).await.unwrap().into_inner()
}

async fn count(api: &Api, kind: &str) -> RangeResponse {
    let all = RangeRequest::between(format!("/registry/{kind}/"), format!("/registry/{kind}0"));
    api.kv().range(RangeRequest { count_only: true, ..all }).await.unwrap().into_inner()
}

#[tokio::test]
async fn objects_are_created_updated_and_deleted_by_their_revision() {
    let (_member, api) = member::with_client().await;
    let key = "/registry/pods/default/a";
    let created = write(&api, key, 0, "one", 0).await;
    assert!(created.succeeded);
    let at = revision(created.header);
    let get = RangeRequest { key: key.into(), limit: 1, ..Default::default() };
    let got = api.kv().range(get.clone()).await.unwrap().into_inner();
    assert_eq!((got.kvs[0].mod_revision, revision(got.header)), (at, at), "U2, U7");
    let again = write(&api, key, 0, "two", 0).await;
    assert_eq!(conflict(&again).kvs[0].mod_revision, at);
    let updated = write(&api, key, at, "two", 0).await;
    assert!(updated.succeeded);

    let delete = || DeleteRangeRequest::key(key);
    let stale = api.kv().txn(guarded(key, at, delete())).await.unwrap().into_inner();
    assert_eq!(conflict(&stale).kvs[0].value, "two");
    let deleted = guarded(key, revision(updated.header), delete());
    let deleted = api.kv().txn(deleted).await.unwrap().into_inner();
    let Some(OpResponse::ResponseDeleteRange(answer)) = &deleted.responses[0].response else {
        panic!("{deleted:?}")
    };
    assert_eq!(answer.deleted, 1);
    assert_eq!(revision(answer.header), revision(deleted.header), "U6: inner header is set");
    assert_eq!(api.kv().range(get).await.unwrap().into_inner().count, 0);
}

#[tokio::test]
async fn all_pages_of_a_list_use_the_revision_of_the_first_page() {
    let (_member, api) = member::with_client().await;
    for number in 0..25 {
        write(&api, &format!("/registry/pods/p{number:02}"), 0, "x", 0).await;
    }
    write(&api, "/registry/services/s", 0, "other", 0).await;
    assert_eq!(count(&api, "pods").await.count, 25, "U4");
    let first = list(&api, "/registry/pods/", 10, 0).await;
    let pinned = revision(first.header);
    let (mut seen, mut page) = (Vec::new(), first);
    loop {
        seen.extend(page.kvs.iter().map(|kv| kv.key.clone()));
        if !page.more {
            break;
        }
        assert_eq!(page.count, 25 - (seen.len() as i64 - 10), "U3: counts this and later pages");
        // Other clients write between two pages.
        write(&api, &format!("/registry/pods/q{:02}", seen.len()), 0, "new", 0).await;
        let mut next = seen.last().unwrap().to_vec();
        next.push(0);
        page = list(&api, std::str::from_utf8(&next).unwrap(), 10, pinned).await;
        assert!(revision(page.header) > pinned, "U3: the header's revision is the current one");
    }
    let expected: Vec<_> = (0..25).map(|number| format!("/registry/pods/p{number:02}")).collect();
    assert_eq!(seen, expected);
}

/// Opens a stream with one watcher, as every cache in Kubernetes does (U8).
async fn watch(
    api: &Api,
    start_revision: i64,
    then: impl futures_util::Stream<Item = WatchRequest> + Send + 'static,
) -> Streaming<WatchResponse> {
    let create = WatchCreateRequest {
        start_revision,
        prev_kv: true,
        progress_notify: true,
        ..WatchCreateRequest::between("/registry/pods/", "/registry/pods0")
    };
    let requests = stream::iter([WatchRequest::from(create)]).chain(then).chain(stream::pending());
    let mut request = Request::new(requests);
    request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    let mut responses = api.watch().watch(request).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    responses
}

#[tokio::test]
async fn a_watch_cache_gets_events_with_prev_kv_and_requested_progress() {
    let (_member, api) = member::with_client().await;
    let key = "/registry/pods/a";
    let first = revision(write(&api, key, 0, "one", 0).await.header);
    let status = api.maintenance().status(StatusRequest {}).await.unwrap().into_inner();
    assert!(status.version.starts_with("3.") && status.db_size > 0, "U11, U16: {status:?}");

    let progress = WatchRequest {
        request_union: Some(RequestUnion::ProgressRequest(WatchProgressRequest {})),
    };
    let (ask, asked) = tokio::sync::oneshot::channel::<()>();
    let later = stream::once(async move {
        asked.await.unwrap();
        progress
    });
    let mut responses = watch(&api, first + 1, later).await;
    let second = revision(write(&api, key, first, "two", 0).await.header);
    let delete = DeleteRangeRequest::key(key);
    api.kv().txn(guarded(key, second, delete)).await.unwrap();
    let last = revision(write(&api, "/registry/services/s", 0, "other", 0).await.header);
    let mut events = Vec::new();
    while events.len() < 2 {
        events.extend(responses.message().await.unwrap().unwrap().events);
    }
    assert_eq!(events[0].prev_kv.as_ref().unwrap().value, "one");
    assert_eq!(
        (events[1].r#type(), &events[1].prev_kv.as_ref().unwrap().value[..]),
        (EventType::Delete, &b"two"[..]),
        "U10"
    );
    ask.send(()).unwrap();
    let promised = responses.message().await.unwrap().unwrap();
    assert_eq!((promised.watch_id, promised.events.len()), (-1, 0), "U11");
    assert!(revision(promised.header) >= last);
}

#[tokio::test]
async fn one_api_server_compacts_and_old_revisions_fail_with_etcds_text() {
    let (_member, api) = member::with_client().await;
    for number in 0..5 {
        write(&api, &format!("/registry/pods/p{number}"), 0, "x", 0).await;
    }
    // All API servers try to write this key at regular intervals. The write succeeds only with the key's current
    // version, so only one server wins and compacts (U13).
    let compare = Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Version.into(),
        key: "compact_rev_key".into(),
        target_union: Some(TargetUnion::Version(0)),
        ..Default::default()
    };
    let put = PutRequest::new("compact_rev_key", "4");
    let turn = TxnRequest { compare: vec![compare], ..guarded("compact_rev_key", 0, put) };
    assert!(api.kv().txn(turn.clone()).await.unwrap().into_inner().succeeded);
    let late = api.kv().txn(turn).await.unwrap().into_inner();
    assert_eq!(conflict(&late).kvs[0].version, 1);
    api.kv().compact(CompactionRequest { revision: 4, physical: false }).await.unwrap();
    let text = "etcdserver: mvcc: required revision has been compacted";
    let old = RangeRequest { key: "/registry/pods/p0".into(), revision: 3, ..Default::default() };
    assert_eq!(api.kv().range(old).await.unwrap_err().message(), text, "U20");
    let mut responses = watch(&api, 2, stream::empty()).await;
    let ended = responses.message().await.unwrap().unwrap();
    assert_eq!((ended.canceled, ended.compact_revision), (true, 4), "U9");
    let future = RangeRequest { key: "a".into(), revision: 99, ..Default::default() };
    let text = "etcdserver: mvcc: required revision is a future revision";
    assert_eq!(api.kv().range(future).await.unwrap_err().message(), text, "U20");
}

#[tokio::test]
async fn events_that_share_a_lease_are_deleted_in_one_revision() {
    let (_member, api) = member::with_client().await;
    let grant = LeaseGrantRequest { ttl: 3600, id: 0 };
    let lease = api.lease().lease_grant(grant).await.unwrap().into_inner().id;
    for number in 0..1000 {
        let put = write(&api, &format!("/registry/events/e{number:04}"), 0, "x", lease).await;
        assert!(put.succeeded);
    }
    let before = count(&api, "events").await;
    let revoke = LeaseRevokeRequest { id: lease };
    let revoked = api.lease().lease_revoke(revoke).await.unwrap().into_inner();
    assert_eq!(revision(revoked.header), revision(before.header) + 1, "U14: all at one revision");
    assert_eq!((before.count, count(&api, "events").await.count), (1000, 0));
}

#[tokio::test]
async fn large_objects_and_lists_arrive() {
    let (_member, api) = member::with_client().await;
    // Values of almost the maximum size, and more than 100 MiB in total (U17, U19).
    let value = "v".repeat(1_500_000);
    for number in 0..72 {
        write(&api, &format!("/registry/pods/p{number:02}"), 0, &value, 0).await;
    }
    let all = list(&api, "/registry/pods/", 0, 0).await;
    assert_eq!((all.kvs.len(), all.more), (72, false));
    assert!(all.kvs.iter().all(|kv| kv.value.len() == value.len()));
    let health = RangeRequest::key("/registry/health");
    assert_eq!(api.kv().range(health).await.unwrap().into_inner().count, 0, "U15");
}
