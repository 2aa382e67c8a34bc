//! Makes a follower install a snapshot while requests use its old database. The snapshot has an unfinished compaction.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use detcd_api::Client;
use detcd_api::etcdserverpb::response_op::Response;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use futures_util::FutureExt;
use futures_util::future::{try_join, try_join_all};

use super::{Experiment, Lab, REACTION, defragment, put, settings, wait};
use crate::run::operator::drills::requests::{download_snapshot, succeed};
use crate::run::operator::drills::watches::{next, watch};
use crate::run::operator::drills::within;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "busy followers",
    settings: |_| {
        settings(3, |it| {
            (it.snapshot_count, it.snapshot_catchup_entries) = (4, 1);
            (it.sizes.chunk_rows, it.sizes.row_cache_bytes) = (4, 1_000);
            it.sizes.compaction_pause *= 4;
        })
    },
    perform: |lab| perform(lab).boxed(),
};

const FOLLOWER: usize = 3;
const KEYS: usize = 24;
const VALUE_BYTES: usize = 200;
const OWN_ROUNDS: usize = 40;
const COMPACTION_MILLIS: u64 = 8_000;

/// The hash for each pair of a revision and a compacted revision.
type Hashes = BTreeMap<(i64, i64), u32>;

#[derive(Debug, Clone, Copy)]
enum Task {
    Read,
    Transaction,
    Hash,
    Snapshot,
    Defragment,
}

/// Gives all keys one value, and returns the revision.
async fn overwrite(client: &Client<Channel>, round: u8) -> Checked<i64> {
    let write = |key| PutRequest::new(format!("k{key}"), vec![round; VALUE_BYTES]).into();
    let txn = TxnRequest { success: (0..KEYS).map(write).collect(), ..Default::default() };
    Ok(succeed("a transaction", client.kv().txn(txn)).await?.header.unwrap_or_default().revision)
}

async fn work(client: &Client<Channel>, task: Task, hashes: &mut Hashes) -> Checked {
    let all = RangeRequest { serializable: true, ..RangeRequest::between("k", "l") };
    let kvs = match task {
        Task::Read => succeed("a read", client.kv().range(all)).await?.kvs,
        Task::Transaction => {
            let txn = TxnRequest { success: vec![all.into()], ..Default::default() };
            let mut responses = succeed("a transaction", client.kv().txn(txn)).await?.responses;
            match responses.pop().and_then(|it| it.response) {
                Some(Response::ResponseRange(range)) => range.kvs,
                _ => Vec::new(),
            }
        }
        Task::Hash => {
            let HashKvResponse { hash, hash_revision, compact_revision, .. } =
                succeed("a hash", client.maintenance().hash_kv(HashKvRequest::default())).await?;
            let first = *hashes.entry((hash_revision, compact_revision)).or_insert(hash);
            return require(hash == first, || format!("revision {hash_revision} has two hashes"));
        }
        Task::Snapshot => return download_snapshot(client).await.map(drop),
        Task::Defragment => return defragment(client).await,
    };
    let is_whole = kvs.len() == KEYS && kvs.iter().all(|kv| kv.value == kvs[0].value);
    require(is_whole, || format!("{task:?} gives a state that never existed: {kvs:?}"))
}

async fn repeat(client: &Client<Channel>, task: Task, is_done: &AtomicBool) -> Checked {
    let hashes = &mut Hashes::new();
    while !is_done.load(Ordering::Relaxed) {
        work(client, task, hashes).await?;
    }
    Ok(())
}

async fn perform(mut lab: Lab) -> Checked {
    let (leader, follower) = (lab.ready().await?, lab.connect(FOLLOWER).await?);
    let cluster = lab.members.cluster.clone();
    let mut revision = overwrite(&follower, 0).await?;
    if lab.dice.percent(50) {
        // The snapshot interrupts a compaction of the follower's own.
        for _ in 0..OWN_ROUNDS {
            revision = overwrite(&follower, 0).await?;
        }
        succeed(
            "a compaction",
            follower.kv().compact(CompactionRequest { revision, physical: false }),
        )
        .await?;
    }
    let mut events = watch(&follower, WatchCreateRequest::key("k0")).await?;
    cluster.isolate(FOLLOWER);
    cluster.reset_connections(1, FOLLOWER);
    // The leader purges its log in batches.
    try_join_all((0..100).map(|_| put(&leader, "other", 0))).await?;
    for round in 1..=12 {
        revision = overwrite(&leader, round).await?;
    }
    wait(1_500).await;
    succeed("a compaction", leader.kv().compact(CompactionRequest { revision, physical: false }))
        .await?;

    let mut tasks =
        vec![Task::Read, Task::Transaction, Task::Hash, Task::Snapshot, Task::Defragment];
    tasks = lab.dice.shuffled(tasks).split_off(3);
    let (is_done, pause) = (AtomicBool::new(false), lab.dice.between(0..=150));
    let repeating: Vec<_> =
        tasks.into_iter().map(|task| repeat(&follower, task, &is_done).boxed()).collect();
    let catching_up = async {
        wait(pause).await;
        cluster.heal_all();
        let has_all =
            || cluster.look(FOLLOWER, 0).is_some_and(|it| it.compact_revision == revision);
        let has_caught_up = within(REACTION, has_all).await;
        is_done.store(true, Ordering::Relaxed);
        require(has_caught_up, || "the follower does not catch up".to_owned())
    };
    try_join(try_join_all(repeating), catching_up).await?;
    lab.require_snapshot(FOLLOWER)?;
    let end = next(&mut events).await?;
    require(end.canceled && end.compact_revision == revision, || {
        format!("a watcher whose events are compacted gets {end:?}")
    })?;

    // The follower must finish the compaction without a further entry.
    wait(COMPACTION_MILLIS).await;
    let status = succeed("the status", follower.maintenance().status(StatusRequest {})).await?;
    require(status.db_size_in_use < (3 * KEYS * VALUE_BYTES) as i64, || {
        format!("the follower uses {} bytes after the compaction", status.db_size_in_use)
    })?;
    require(lab.is_tidy(FOLLOWER).await, || "the follower keeps an old file".to_owned())
}
