//! The tasks for a single member.

use detcd_api::authpb::UserAddOptions;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::watch_request::RequestUnion::CancelRequest;
use detcd_api::etcdserverpb::*;
use futures_util::future::join_all;
use tonic::Request;

use crate::requests::*;
use crate::testbed::{PATIENCE, Testbed, until, wait};

fn all() -> RangeRequest {
    RangeRequest::between("/registry/", "/registry0")
}

fn keys_at(revision: i64) -> RangeRequest {
    RangeRequest { revision, keys_only: true, ..all() }
}

fn from_the_start(watch: WatchCreateRequest) -> WatchCreateRequest {
    WatchCreateRequest { start_revision: 1, ..watch }
}

pub(super) async fn reads(bed: &Testbed) {
    let client = &bed.task("start", bed.ready()).await;
    bed.task("load", load(client, 0..KEYS)).await;
    bed.task("puts", puts_in_a_row(client, 32, VALUE_BYTES)).await;
    bed.task("crowd", puts_at_once(client, 96, VALUE_BYTES)).await;
    ranges_and_transactions(bed, client).await;
    watches(bed, client).await;
    bed.cluster.kill(1);
    bed.cluster.restart(1);
    let client = &bed.task("restart", bed.ready()).await;
    bed.task("cold-gets", gets(client, 300..316)).await;
    bed.task("warm-gets", gets(client, 300..316)).await;
    bed.task("cold-list", read(client, all())).await;
    bed.task("gets-after-list", gets(client, 300..316)).await;
    bed.task("old-stream", read_in_chunks(client, keys_at(13))).await;
}

async fn ranges_and_transactions(bed: &Testbed, client: &Api) {
    let top = RangeRequest { limit: 4, sort_order: SortOrder::Descend.into(), ..all() };
    let sorted = |target: SortTarget| RangeRequest { sort_target: target.into(), ..top.clone() };
    bed.task("gets", gets(client, 0..32)).await;
    bed.task("list", read(client, all())).await;
    bed.task("keys", read(client, keys_at(0))).await;
    bed.task("last", read(client, sorted(SortTarget::Key))).await;
    bed.task("newest", read(client, sorted(SortTarget::Mod))).await;
    bed.task("greatest", read(client, sorted(SortTarget::Value))).await;
    let revision = put(client, "a", 0).await - 1;
    put(client, "b", 0).await;
    bed.task("old-keys", read(client, keys_at(12))).await;
    let crowd = |range: RangeRequest| join_all((0..16).map(move |_| read(client, range.clone())));
    bed.task("counts", crowd(RangeRequest { revision, count_only: true, ..all() })).await;
    bed.task("pages", crowd(RangeRequest { revision, limit: 2, ..all() })).await;

    let page = || RangeRequest { limit: 2, ..all() }.into();
    let overwrite = |it| PutRequest::new(key(it), "").into();
    bed.task("read-txn", txn(client, vec![page()])).await;
    bed.task("write-txn", txn(client, vec![overwrite(400), page()])).await;
    bed.task("keys-txn", txn(client, vec![keys_at(0).into()])).await;
    bed.task("overwrite", txn(client, (500..600).map(overwrite).collect())).await;
    let delete = DeleteRangeRequest::between("/registry/pods/0700", "/registry0");
    bed.task("delete", txn(client, vec![delete.into()])).await;
}

async fn watches(bed: &Testbed, client: &Api) {
    let mut stream = WatchStream::open(client).await;
    let range = |id: i64| WatchCreateRequest {
        watch_id: id,
        start_revision: i64::MAX,
        progress_notify: true,
        ..WatchCreateRequest::between(format!("w{id}"), if id % 2 == 0 { "x" } else { "" })
    };
    // These requests leave the client only during the next task.
    (1..=64).for_each(|id| stream.create(range(id)));
    (1..=64).for_each(|watch_id| stream.send(CancelRequest(WatchCancelRequest { watch_id })));
    bed.task("watchers", repeat(128, async |_| stream.next().await)).await;
    (0..12).for_each(|it| stream.create(from_the_start(WatchCreateRequest::key(key(it)))));
    bed.task("replay", stream.until_progress()).await;
    let events = async {
        puts_at_once(client, 12, VALUE_BYTES).await;
        stream.until_progress().await;
    };
    bed.task("events", events).await;
    let slow = bed.client.connect_with_window(1, PATIENCE, 1 << 10).await.unwrap();
    let stalled = WatchStream::open(&Api::new(slow, http::Uri::from_static("http://member"))).await;
    let everything = WatchCreateRequest { prev_kv: true, ..WatchCreateRequest::all() };
    (0..24).for_each(|_| stalled.create(from_the_start(everything.clone())));
    bed.task("unread", async {}).await;
    bed.task("still-unread", puts_at_once(client, 8, 20_000)).await;
}

pub(super) async fn upkeep(bed: &Testbed) {
    let client = &bed.ready().await;
    load(client, 0..KEYS).await;
    load(client, 0..KEYS / 2).await;
    bed.task("large-puts", puts_in_a_row(client, 8, 40_000)).await;
    bed.stall(1, "state.redb", 100);
    bed.task("stalled-disk", repeat(4, |_| load(client, 0..128))).await;
    bed.task("recovery", wait(1_000)).await;
    bed.task("hash", client.maintenance().hash_kv(HashKvRequest::default())).await.unwrap();
    bed.task("snapshot", download_snapshot(client)).await;
    let revision = put(client, "a", 0).await;
    bed.task("compaction", compact(client, Some(revision))).await;
    bed.task("known-hash", client.maintenance().hash_kv(HashKvRequest { revision })).await.unwrap();
    // The background task ignores a few removed rows, so the defragmentation has a segment to copy.
    load(client, 0..8).await;
    compact(client, None).await;
    bed.task("defragment", defragment(client)).await;
    bed.task("defragments", join_all((0..4).map(|_| defragment(client)))).await;
    let clear = async || {
        txn(client, vec![DeleteRangeRequest::all().into()]).await;
        compact(client, None).await;
    };
    bed.task("empty", async { (clear().await, defragment(client).await) }).await;
    bed.task("new-and-gone", async { (load(client, 0..256).await, clear().await) }).await;

    let leases = bed.task("grants", join_all((0..24).map(|_| grant(client, 4)))).await;
    bed.task("renewals", repeat(leases.len(), |it| renew(client, leases[it]))).await;
    bed.task("checkpoints", wait(2_200)).await;
    bed.task("late-renewals", repeat(leases.len(), |it| renew(client, leases[it]))).await;
    bed.task("expiry", until(|| bed.cluster.look(1, 0).unwrap().leases == 0)).await;
    accounts(bed, client).await;
    bed.task("idle", wait(5_000)).await;
    bed.task("stop", bed.shut_down(1)).await;
    bed.cluster.restart(1);
    bed.task("restart", bed.ready()).await;
}

/// Rows of very different sizes, which fill a chunk by their bytes and not by their number.
pub(super) async fn large(bed: &Testbed) {
    let client = &bed.ready().await;
    bed.task("puts", repeat(32, async |it| put(client, &key(KEYS - 1 - it), 60_000).await)).await;
    bed.task("load", load(client, 0..KEYS / 2)).await;
    bed.task("list", read(client, all())).await;
    bed.task("hash", client.maintenance().hash(HashRequest {})).await.unwrap();
    bed.task("snapshot", download_snapshot(client)).await;
    let replay = async {
        let mut stream = WatchStream::open(client).await;
        stream.create(from_the_start(WatchCreateRequest::all()));
        stream.until_progress().await;
    };
    bed.task("replay", replay).await;
    let old = keys_at(put(client, "a", 0).await);
    load(client, 0..KEYS - 8).await;
    bed.task("old-keys", read(client, old)).await;
    bed.task("compaction", compact(client, None)).await;
    bed.task("defragment", defragment(client)).await;
    bed.shut_down(1).await;
    bed.cluster.restart(1);
    bed.task("restart", bed.ready()).await;
}

fn signed<T>(token: &str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert("token", token.parse().unwrap());
    request
}

async fn accounts(bed: &Testbed, client: &Api) {
    let (mut auth, root) = (client.auth(), || "root".to_owned());
    let enable = async {
        auth.user_add(AuthUserAddRequest::new("root", "root")).await?;
        auth.user_grant_role(AuthUserGrantRoleRequest { user: root(), role: root() }).await?;
        auth.auth_enable(AuthEnableRequest {}).await?;
        auth.authenticate(AuthenticateRequest { name: root(), password: root() }).await
    };
    let token = &bed.task("enable-auth", enable).await.unwrap().into_inner().token;
    let users = repeat(16, async |number| {
        let name = format!("user-{number}");
        let options = Some(UserAddOptions { no_password: true });
        let add = AuthUserAddRequest { options, ..AuthUserAddRequest::new(&name, "") };
        client.auth().user_add(signed(token, add)).await.unwrap();
        client.kv().put(signed(token, PutRequest::new("a", ""))).await.unwrap();
        client.auth().user_delete(signed(token, AuthUserDeleteRequest { name })).await.unwrap();
    });
    bed.task("users", users).await;
    let disable = auth.auth_disable(signed(token, AuthDisableRequest {}));
    bed.task("disable-auth", disable).await.unwrap();
    auth.user_delete(AuthUserDeleteRequest { name: root() }).await.unwrap();
}
