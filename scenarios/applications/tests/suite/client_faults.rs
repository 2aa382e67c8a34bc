//! Each check of clients finds a program with its bug, and passes the same program without the bug.

use std::future::pending;
use std::time::Duration;

use detcd_sim::client::Client;
use detcd_sim::client::api::etcdserverpb::*;
use detcd_sim::client::api::v3lockpb::{LockRequest, LockResponse};
use detcd_sim::{ClientCheck, FailureKind, Machine, Outcome, Simulation};
use futures_util::{StreamExt, stream};
use tokio::time::{Instant, sleep, timeout};

use crate::{fails, small};

const PAUSE: Duration = Duration::from_millis(300);
const PATIENCE: Duration = Duration::from_secs(2);

fn checked(name: &str, script: &str) -> Simulation<()> {
    let simulation =
        small(name).duration(Duration::from_secs(6)).recovery_limit(Duration::from_secs(5));
    simulation.script(script).client_checks(ClientCheck::ALL)
}

#[track_caller]
fn finds<F>(check: &str, script: &str, program: fn(Client, bool) -> F)
where
    F: Future<Output = Outcome> + Send + 'static,
{
    let name = format!("{check}-{}", std::panic::Location::caller().line());
    let with = |has_bug| {
        checked(&name, script).program("p", move |it: Machine<()>| program(it.client(), has_bug))
    };
    fails(with(true), FailureKind::Client, &format!("{check}: "));
    with(false).run();
}

async fn grant(client: &Client, ttl: i64) -> Result<i64, tonic::Status> {
    Ok(client.lease().lease_grant(LeaseGrantRequest { ttl, id: 0 }).await?.into_inner().id)
}

fn put_if(compare: Option<Compare>, put: PutRequest) -> TxnRequest {
    TxnRequest { compare: Vec::from_iter(compare), success: vec![put.into()], failure: vec![] }
}

async fn keep_alive(client: Client, id: i64) -> Outcome {
    let requests = stream::repeat(()).then(move |()| async move {
        sleep(PAUSE).await;
        LeaseKeepAliveRequest { id }
    });
    let mut replies =
        timeout(PATIENCE, client.lease().lease_keep_alive(requests)).await??.into_inner();
    while timeout(PATIENCE, replies.message()).await??.is_some_and(|reply| reply.ttl > 0) {}
    Ok(())
}

async fn register(client: &Client, key: fn(i64) -> String) -> Result<i64, tonic::Status> {
    let lease = grant(client, 2).await?;
    client.kv().put(PutRequest { lease, ..PutRequest::new(key(lease), "up") }).await?;
    Ok(lease)
}

async fn service(client: Client, key: fn(i64) -> String, gives_up: bool) -> Outcome {
    loop {
        if let Ok(Ok(lease)) = timeout(PATIENCE, register(&client, key)).await {
            _ = keep_alive(client.clone(), lease).await;
        }
        if gives_up { pending().await } else { sleep(PAUSE).await }
    }
}

fn fixed_key(_: i64) -> String {
    "/s/web".to_owned()
}

#[test]
fn a_key_must_return() {
    for script in ["after first keep-alive expire-lease below /s/", "at 1s drop-keep-alives for 3s"]
    {
        finds("lost-key", script, |client, bug| service(client, fixed_key, bug));
        finds("lost-key", script, |client, bug| service(client, |id| format!("/s/{id}"), bug));
    }
}

#[test]
fn a_replaced_lease_must_end() {
    finds("lease-leak", "", |client, has_bug| async move {
        let first = tokio::spawn(keep_alive(client.clone(), register(&client, fixed_key).await?));
        sleep(PATIENCE).await;
        if !has_bug {
            first.abort();
        }
        service(client, fixed_key, false).await
    });
}

#[test]
fn a_lease_that_was_renewed_before_its_replacement_is_no_leak() {
    let program = |it: Machine<()>| async move {
        let id = grant(&it.client(), 60).await?;
        it.client().kv().put(PutRequest { lease: id, ..PutRequest::new("/s/web", "up") }).await?;
        sleep(Duration::from_secs(4)).await;
        _ = timeout(2 * PAUSE, keep_alive(it.client(), id)).await;
        service(it.client(), fixed_key, false).await
    };
    checked("renewed", "").recovery_limit(PATIENCE).program("p", program).run();
}

async fn write_forever(client: Client) {
    for count in 0..u32::MAX {
        _ = timeout(PATIENCE, client.kv().put(PutRequest::new("/c/k", count.to_string()))).await;
        sleep(PAUSE).await;
    }
}

/// Watches until the watch ends.
async fn watch(client: Client, lists_first: bool) -> Outcome {
    let mut create = WatchCreateRequest::between("/c/", "/c0");
    if lists_first {
        let listed =
            timeout(PATIENCE, client.kv().range(RangeRequest::between("/c/", "/c0"))).await??;
        create.start_revision = listed.into_inner().header.unwrap().revision + 1;
    }
    let requests = stream::iter([WatchRequest::from(create)]).chain(stream::pending());
    let mut responses = client.watch().watch(requests).await?.into_inner();
    while responses.message().await?.is_some_and(|response| !response.canceled) {}
    Ok(())
}

async fn follow(client: Client, lists_first: bool, gives_up: bool) -> Outcome {
    tokio::spawn(write_forever(client.clone()));
    loop {
        _ = watch(client.clone(), lists_first).await;
        if gives_up { pending().await } else { sleep(PAUSE).await }
    }
}

#[test]
fn a_watch_must_resume_without_a_gap() {
    for fault in ["reset-watches", "compact-past-watches", "cancel-watches"] {
        let script = format!("at 1s {fault} lagging 1s");
        finds("lost-watch", &script, |client, bug| follow(client, true, bug));
        finds("watch-gap", &script, |client, bug| follow(client, !bug, false));
    }
}

#[test]
fn a_stalled_watch_must_be_replaced_without_a_gap() {
    finds("watch-gap", "at 500ms stall-watches for 3s", |client, has_bug| async move {
        tokio::spawn(write_forever(client.clone()));
        _ = timeout(PATIENCE, watch(client.clone(), true)).await;
        watch(client, !has_bug).await
    });
}

#[test]
fn a_key_that_is_created_if_missing_is_not_yet_a_lock() {
    finds("lost-key", "at 1s expire-lease", |client, has_bug| async move {
        loop {
            let lease = grant(&client, 2).await?;
            let put = PutRequest { lease, ..PutRequest::new("/s/web", "up") };
            client.kv().txn(put_if(Some(Compare::created_at("/s/web", 0)), put)).await?;
            keep_alive(client.clone(), lease).await?;
            client.kv().put(PutRequest::new("/stats/losses", "1")).await?;
            if has_bug {
                pending::<()>().await;
            }
        }
    });
}

#[test]
fn a_delay_hits_one_call() {
    let program = |machine: Machine<()>| async move {
        for seconds in [0, 2, 0] {
            let start = Instant::now();
            machine.client().kv().put(PutRequest::new("k", "v")).await?;
            assert_eq!(start.elapsed().as_secs(), seconds);
        }
        Ok(())
    };
    checked("delay", "on second put delay-call by 2s").program("p", program).run();
}

#[test]
fn watches_must_not_accumulate() {
    finds("watch-leak", "at 1s stall-watches for 1s", |client, has_bug| async move {
        loop {
            let watching = tokio::spawn(watch(client.clone(), true));
            sleep(2 * PAUSE).await;
            if !has_bug {
                watching.abort();
            }
        }
    });
}

#[test]
fn a_write_under_a_lock_needs_a_fence() {
    finds("unfenced-write", "after first lock expire-lease", |client, has_bug| async move {
        let request = LockRequest { name: "/lock".into(), lease: grant(&client, 2).await? };
        let LockResponse { key, header } = client.lock().lock(request).await?.into_inner();
        sleep(PAUSE).await;
        let fence = Compare::created_at(key, header.unwrap().revision);
        let put = PutRequest::new("/data/k", "v");
        client.kv().txn(put_if((!has_bug).then_some(fence), put)).await?;
        Ok(())
    });
}

#[test]
fn a_retry_must_not_apply_a_write_twice() {
    finds(
        "repeated-write",
        "on first put below /queue/ lose-reply",
        |client, has_bug| async move {
            client.kv().put(PutRequest::new("/queue/1", "order 7")).await.unwrap_err();
            let key = if has_bug { "/queue/2" } else { "/queue/1" };
            client.kv().put(PutRequest::new(key, "order 7")).await?;
            Ok(())
        },
    );
    finds("repeated-write", "on first put lose-reply", |client, has_bug| async move {
        client.kv().put(PutRequest::new("/job", "new")).await.unwrap_err();
        if has_bug {
            client.kv().put(PutRequest::new("/job", "done")).await?;
        }
        sleep(PAUSE).await;
        client.kv().put(PutRequest::new("/job", "new")).await?;
        Ok(())
    });
}

/// Applies `update` to a key in a loop of compare-and-swap. The `marker` makes the loop safe.
async fn swap(client: Client, update: fn(&str) -> String, marker: Option<&'static str>) -> Outcome {
    loop {
        let read = client.kv().range(RangeRequest::key("/n")).await?.into_inner().kvs;
        let old = read.into_iter().next().unwrap_or_default();
        let put = PutRequest::new("/n", update(str::from_utf8(&old.value)?));
        let mut txn = put_if(Some(Compare::modified_at("/n", old.mod_revision)), put);
        txn.compare.extend(marker.map(|key| Compare::created_at(key, 0)));
        txn.success.extend(marker.map(|key| PutRequest::new(key, "").into()));
        if client.kv().txn(txn).await.is_ok() {
            return Ok(());
        }
    }
}

#[test]
fn a_compare_and_swap_must_not_be_applied_twice() {
    let script = "on first txn lose-reply";
    finds("repeated-write", script, |client, has_bug| {
        let add = |old: &str| (old.parse().unwrap_or(0) + 5).to_string();
        swap(client, add, (!has_bug).then_some("/done/1"))
    });
    finds("repeated-write", script, |client, has_bug| {
        let append = |old: &str| format!("{old},job 7").trim_start_matches(',').to_owned();
        let insert = |_: &str| "job 7".to_owned();
        swap(client, if has_bug { append } else { insert }, None)
    });
}

#[test]
fn a_key_that_is_created_again_is_no_repeated_update() {
    let program = |it: Machine<()>| async move {
        let claim = put_if(Some(Compare::created_at("/claim", 0)), PutRequest::new("/claim", "me"));
        it.client().kv().txn(claim.clone()).await.unwrap_err();
        it.client().kv().delete_range(DeleteRangeRequest::key("/claim")).await?;
        it.client().kv().txn(claim).await?;
        Ok(())
    };
    checked("claim", "on first txn lose-reply").program("p", program).run();
}

#[test]
fn retries_need_pauses() {
    for script in ["on first put fail-call with timeout for 5s", "on first put no-space for 5s"] {
        finds("no-backoff", script, |client, has_bug| async move {
            while client.kv().put(PutRequest::new("k", "v")).await.is_err() {
                if !has_bug {
                    sleep(Duration::from_millis(10)).await;
                }
            }
            Ok(())
        });
    }
}

#[test]
fn workers_that_pause_are_not_one_loop() {
    let program = |machine: Machine<()>| async move {
        let client = &machine.client();
        let worker = |millis| async move {
            while grant(client, 2).await.is_err() {
                sleep(Duration::from_millis(millis)).await;
            }
        };
        futures_util::future::join_all((20..50).map(worker)).await;
        Ok(())
    };
    checked("workers", "on first grant fail-call with timeout for 3s").program("p", program).run();
}

#[test]
fn conditions_and_idle_steps_are_reported() {
    let with = |script| {
        let program = |it: Machine<()>| service(it.client(), fixed_key, true);
        checked("conditions", script).client_checks(&[]).program("p", program)
    };
    with("always key /s/web = up\neventually count /s/ = 1").run();
    with("at 1s expire-lease").run();
    fails(
        with("always key /s/web exists\nat 1s expire-lease"),
        FailureKind::Client,
        "at revision 3",
    );
    fails(with("always count /s/ >= 2"), FailureKind::Client, "never held: the count is 1");
    fails(with("eventually key /s/web is-missing"), FailureKind::Client, "the value is \"up\"");
    fails(with("on second put lose-reply"), FailureKind::Inconclusive, "did not fire");
    fails(with("on first put kill p"), FailureKind::Invalid, "`kill` is none of expire-lease");
}

#[test]
fn correct_programs_pass_random_faults() {
    Simulation::<()>::new("random-client-faults")
        .seeds(0..6)
        .duration(Duration::from_secs(10))
        .client_faults()
        .client_checks(ClientCheck::ALL)
        .program("service", |it| service(it.client(), |id| format!("/s/{id}"), false))
        .program("watcher", |it| follow(it.client(), true, false))
        .run();
}
