//! The tasks for a single member.

use std::ops::Range;
use std::time::Duration;

use detcd_api::Client;
use detcd_api::authpb::UserAddOptions;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, try_join_all};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::meter::{Meter, task};
use crate::run::operator::drills::lab::{Lab, compact, defragment, put};
use crate::run::operator::drills::leases::{grant, renew, time_left};
use crate::run::operator::drills::login::{ROOT, enable_auth};
use crate::run::operator::drills::requests::{accepted, download_snapshot, succeed};
use crate::run::operator::drills::watches::Conversation;
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::Checked;

const KEYS: usize = 768;
const VALUE_BYTES: usize = 200;

type Api = Client<Channel>;

/// The order of the keys differs from the order of their revisions.
pub(super) fn key(number: usize) -> String {
    format!("/registry/pods/{:04}", number * 37 % KEYS)
}

fn all() -> RangeRequest {
    RangeRequest::between("/registry/", "/registry0")
}

pub(super) async fn load(client: &Api, numbers: Range<usize>) -> Checked {
    for batch in numbers.collect::<Vec<_>>().chunks(64) {
        let put = |it: &usize| PutRequest::new(key(*it), vec![*it as u8; VALUE_BYTES]).into();
        txn(client, batch.iter().map(put).collect()).await?;
    }
    Ok(())
}

pub(super) async fn puts_in_a_row(client: &Api, count: usize, bytes: usize) -> Checked {
    for number in 0..count {
        put(client, &key(number % 4), bytes).await?;
    }
    Ok(())
}

pub(super) async fn puts_at_once(client: &Api, count: usize, bytes: usize) -> Checked {
    try_join_all((0..count).map(|number| put(client, &key(number), bytes))).await.map(drop)
}

pub(super) async fn gets(client: &Api, numbers: Range<usize>) -> Checked {
    for number in numbers {
        read(client, RangeRequest::key(key(number))).await?;
    }
    Ok(())
}

pub(super) async fn read(client: &Api, range: RangeRequest) -> Checked<RangeResponse> {
    succeed("a read", client.kv().range(range)).await
}

pub(super) async fn txn(client: &Api, success: Vec<RequestOp>) -> Checked {
    let txn = TxnRequest { success, ..Default::default() };
    succeed("a transaction", client.kv().txn(txn)).await.map(drop)
}

pub(super) fn reads<'a>(lab: &'a Lab, meter: &'a mut Meter) -> BoxFuture<'a, Checked> {
    async move {
        let client = &task!(meter, "start", lab.ready().await?);
        task!(meter, "load", load(client, 0..KEYS).await?);
        task!(meter, "puts", puts_in_a_row(client, 32, VALUE_BYTES).await?);
        task!(meter, "crowd", puts_at_once(client, 96, VALUE_BYTES).await?);
        ranges(client, meter).await?;
        transactions(client, meter).await?;
        watches(lab, client, meter).await?;
        lab.members.cluster.kill(1);
        lab.members.cluster.restart(1);
        let client = &task!(meter, "restart", lab.ready().await?);
        task!(meter, "cold-gets", gets(client, 300..316).await?);
        task!(meter, "warm-gets", gets(client, 300..316).await?);
        task!(meter, "cold-list", read(client, all()).await?);
        task!(meter, "gets-after-list", gets(client, 300..316).await?);
        Ok(())
    }
    .boxed()
}

async fn ranges(client: &Api, meter: &mut Meter) -> Checked {
    let sorted = |target: SortTarget| RangeRequest {
        limit: 4,
        sort_order: SortOrder::Descend.into(),
        sort_target: target.into(),
        ..all()
    };
    task!(meter, "gets", gets(client, 0..32).await?);
    task!(meter, "list", read(client, all()).await?);
    task!(meter, "keys", read(client, RangeRequest { keys_only: true, ..all() }).await?);
    task!(meter, "last", read(client, sorted(SortTarget::Key)).await?);
    task!(meter, "newest", read(client, sorted(SortTarget::Mod)).await?);
    task!(meter, "greatest", read(client, sorted(SortTarget::Value)).await?);
    let revision = put(client, "a", 0).await? - 1;
    put(client, "b", 0).await?;
    let old_keys = RangeRequest { revision: 12, keys_only: true, ..all() };
    task!(meter, "old-keys", read(client, old_keys).await?);
    for (name, range) in [
        ("counts", RangeRequest { revision, count_only: true, ..all() }),
        ("pages", RangeRequest { revision, limit: 2, ..all() }),
    ] {
        let reads = try_join_all((0..16).map(|_| read(client, range.clone())));
        meter.task(name, reads.boxed()).await?;
    }
    Ok(())
}

async fn transactions(client: &Api, meter: &mut Meter) -> Checked {
    let (small, page) = (PutRequest::new(key(400), ""), RangeRequest { limit: 2, ..all() });
    task!(meter, "read-txn", txn(client, vec![page.clone().into()]).await?);
    task!(meter, "write-txn", txn(client, vec![small.into(), page.into()]).await?);
    let keys = RangeRequest { keys_only: true, ..all() };
    task!(meter, "keys-txn", txn(client, vec![keys.into()]).await?);
    let overwrite = |it| PutRequest::new(key(it), "").into();
    task!(meter, "overwrite", txn(client, (500..600).map(overwrite).collect()).await?);
    let delete = DeleteRangeRequest::between("/registry/pods/0700", "/registry0");
    task!(meter, "delete", txn(client, vec![delete.into()]).await?);
    Ok(())
}

async fn watches(lab: &Lab, client: &Api, meter: &mut Meter) -> Checked {
    let mut stream = Conversation::open(client, None).await?;
    let range = |id: i64| WatchCreateRequest {
        watch_id: id,
        start_revision: i64::MAX,
        progress_notify: true,
        ..WatchCreateRequest::between(format!("w{id}"), if id % 2 == 0 { "x" } else { "" })
    };
    task!(meter, "watchers", {
        (1..=64).for_each(|id| stream.send(range(id)));
        (1..=64).for_each(|id| stream.cancel(id));
        for _ in 0..128 {
            stream.next().await?;
        }
    });
    let one_key = |it| WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::key(key(it)) };
    task!(meter, "replay", {
        (0..12).for_each(|number| stream.send(one_key(number)));
        stream.until_progress().await?;
    });
    task!(meter, "events", {
        puts_at_once(client, 12, VALUE_BYTES).await?;
        stream.until_progress().await?;
    });
    let everything =
        WatchCreateRequest { start_revision: 1, prev_kv: true, ..WatchCreateRequest::all() };
    let slow = lab.connect_with_window(1, 1 << 10).await?;
    let stalled = Conversation::open(&slow, None).await?;
    task!(meter, "unread", (0..24).for_each(|_| stalled.send(everything.clone())));
    task!(meter, "still-unread", puts_at_once(client, 8, 20_000).await?);
    Ok(())
}

pub(super) fn upkeep<'a>(lab: &'a Lab, meter: &'a mut Meter) -> BoxFuture<'a, Checked> {
    async move {
        let client = &lab.ready().await?;
        load(client, 0..KEYS).await?;
        load(client, 0..KEYS / 2).await?;
        task!(meter, "large-puts", puts_in_a_row(client, 8, 40_000).await?);
        task!(meter, "stalled-disk", {
            let stall = sim::disk::Stall::new(Duration::from_millis(100), "state.redb");
            let disk = lab.members.host(1).disk().clone();
            disk.set_faults_for(Duration::from_secs(1), |faults| faults.sync_stalls = stall);
            for _ in 0..4 {
                load(client, 0..128).await?;
            }
        });
        task!(meter, "recovery", SimRuntime::sleep(Duration::from_secs(1)).await);
        let hash = HashKvRequest::default();
        task!(meter, "hash", succeed("a hash", client.maintenance().hash_kv(hash)).await?);
        task!(meter, "snapshot", download_snapshot(client).await?);
        let revision = put(client, "a", 0).await?;
        task!(meter, "compaction", compact(client, revision).await?);
        let hash = HashKvRequest { revision };
        task!(meter, "known-hash", succeed("a hash", client.maintenance().hash_kv(hash)).await?);
        // The background task ignores a few removed rows, so the defragmentation has a segment to copy.
        load(client, 0..8).await?;
        compact(client, put(client, "a", 0).await?).await?;
        task!(meter, "defragment", defragment(client).await?);
        task!(meter, "defragments", try_join_all((0..4).map(|_| defragment(client))).await?);
        task!(meter, "empty", {
            txn(client, vec![DeleteRangeRequest::all().into()]).await?;
            compact(client, put(client, "a", 0).await?).await?;
            defragment(client).await?;
        });
        task!(meter, "new-and-gone", {
            load(client, 0..256).await?;
            txn(client, vec![DeleteRangeRequest::all().into()]).await?;
            compact(client, put(client, "a", 0).await?).await?;
        });
        leases(lab, client, meter).await?;
        accounts(lab, client, meter).await?;
        task!(meter, "idle", SimRuntime::sleep(Duration::from_secs(5)).await);
        task!(meter, "stop", lab.shut_down(1).await?);
        lab.members.cluster.restart(1);
        task!(meter, "restart", lab.ready().await?);
        Ok(())
    }
    .boxed()
}

/// Rows of very different sizes, which fill a chunk by their bytes and not by their number.
pub(super) fn large<'a>(lab: &'a Lab, meter: &'a mut Meter) -> BoxFuture<'a, Checked> {
    async move {
        let client = &lab.ready().await?;
        task!(meter, "puts", {
            for number in 0..32 {
                put(client, &key(KEYS - 1 - number), 60_000).await?;
            }
        });
        task!(meter, "load", load(client, 0..KEYS / 2).await?);
        task!(meter, "list", read(client, all()).await?);
        task!(meter, "hash", succeed("a hash", client.maintenance().hash(HashRequest {})).await?);
        task!(meter, "snapshot", download_snapshot(client).await?);
        task!(meter, "replay", {
            let mut stream = Conversation::open(client, None).await?;
            stream.send(WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::all() });
            stream.until_progress().await?;
        });
        let old = RangeRequest { revision: put(client, "a", 0).await?, keys_only: true, ..all() };
        load(client, 0..KEYS - 8).await?;
        task!(meter, "old-keys", read(client, old).await?);
        task!(meter, "compaction", compact(client, put(client, "a", 0).await?).await?);
        task!(meter, "defragment", defragment(client).await?);
        lab.shut_down(1).await?;
        lab.members.cluster.restart(1);
        task!(meter, "restart", lab.ready().await?);
        Ok(())
    }
    .boxed()
}

async fn leases(lab: &Lab, client: &Api, meter: &mut Meter) -> Checked {
    let grants = (0..24).map(|_| grant(client, Duration::from_secs(4)));
    let leases = task!(meter, "grants", try_join_all(grants).await?);
    let renewals = async || {
        for (id, _) in &leases {
            accepted("a renewal", renew(client, *id).await)?;
            time_left(client, *id).await?;
        }
        Checked::Ok(())
    };
    task!(meter, "renewals", renewals().await?);
    task!(meter, "checkpoints", SimRuntime::sleep(Duration::from_millis(2_200)).await);
    task!(meter, "late-renewals", renewals().await?);
    let is_empty = || lab.members.cluster.look(1, 0).is_some_and(|view| view.leases == 0);
    task!(meter, "expiry", within(Duration::from_secs(10), is_empty).await);
    Ok(())
}

async fn accounts(lab: &Lab, client: &Api, meter: &mut Meter) -> Checked {
    let root = task!(meter, "enable-auth", enable_auth(client, lab.channel(1).await?).await?);
    task!(meter, "users", {
        for number in 0..16 {
            let name = format!("user-{number}");
            let options = Some(UserAddOptions { no_password: true });
            let add = AuthUserAddRequest { options, ..AuthUserAddRequest::new(&name, "") };
            root.change("UserAdd", add).await?;
            root.change("Put", PutRequest::new("a", "")).await?;
            root.change("UserDelete", AuthUserDeleteRequest { name }).await?;
        }
    });
    task!(meter, "disable-auth", root.change("AuthDisable", ()).await?);
    root.change("UserDelete", AuthUserDeleteRequest { name: ROOT.to_owned() }).await
}
