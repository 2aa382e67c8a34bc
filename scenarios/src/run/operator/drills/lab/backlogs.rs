//! Keeps a producer going while its consumer has stopped. The member's memory must level off.

use std::time::Duration;

use detcd_api::etcdserverpb::range_request::SortTarget;
use detcd_api::etcdserverpb::*;
use detcd_node::config::Sizes;
use detcd_node::storage::STATE_FILE;
use futures_util::FutureExt;
use futures_util::future::join_all;
use openraft_rt::AsyncRuntime;
use sim::{ClusterConfig, SimRuntime};

use super::{Experiment, Lab, REACTION, in_background, put, settings, wait};
use crate::run::operator::drills::login::{Login, ROOT, enable_auth};
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::drills::watches::Conversation;
use crate::run::operator::mistakes::{Checked, Trouble, require};

pub(super) const EXPERIMENTS: [Experiment; 6] = [
    Experiment {
        name: "unwanted values",
        settings: |_| {
            let mut config = small_queues(1);
            (config.member.sizes.chunk_rows, config.member.sizes.page_cache_bytes) = (2, 0);
            config
        },
        perform: |lab| unwanted_values(lab).boxed(),
    },
    Experiment {
        name: "abandoned requests",
        settings: |_| small_queues(1),
        perform: |lab| abandoned_requests(lab).boxed(),
    },
    Experiment {
        name: "unremoved rows",
        settings: |_| {
            settings(1, |it| {
                (it.sizes.chunk_rows, it.sizes.compaction_rows) = (8, 8);
                it.sizes.pending_bytes = 1 << 10;
            })
        },
        perform: |lab| unremoved_rows(lab).boxed(),
    },
    Experiment {
        name: "unread notifications",
        settings: |_| small_queues(1),
        perform: |lab| unread_notifications(lab).boxed(),
    },
    Experiment {
        name: "unused tokens",
        settings: |_| {
            let mut config = small_queues(1);
            // Each login adds a log entry. Frequent snapshots keep those entries from looking like a leak.
            (config.member.snapshot_count, config.member.snapshot_catchup_entries) = (8, 1);
            config.member.wal_segment_bytes = 4 << 10;
            config
        },
        perform: |lab| unused_tokens(lab).boxed(),
    },
    Experiment {
        name: "unwritten entries",
        settings: |_| small_queues(3),
        perform: |lab| unwritten_entries(lab).boxed(),
    },
];

const ROUND_MILLIS: u64 = 200;
/// The queues fill during this many rounds.
const ROUNDS: usize = 4;

fn small_queues(members: usize) -> ClusterConfig {
    settings(members, |it| {
        (it.sizes.chunk_bytes, it.sizes.pending_bytes) = (4 << 10, 16 << 10);
        (it.sizes.row_cache_bytes, it.sizes.log_cache_bytes) = (0, 0);
        it.watch_progress_notify_interval = Duration::from_millis(100);
        it.auth_token_ttl = Duration::from_millis(ROUND_MILLIS / 2);
    })
}

impl Lab {
    /// Fails if the member's memory grows by `bytes` in two periods in a row. A bounded table may double once.
    async fn expect_plateau(
        &self,
        member: usize,
        bytes: u64,
        mut round: impl AsyncFnMut() -> Checked,
    ) -> Checked {
        let mut usage = Vec::new();
        // Each period is as long as all earlier ones together, so a growing table doubles in each.
        // A gap separates the periods, because one burst of growth may span two rounds.
        const GAP: usize = 2;
        for (rounds, is_period) in
            [(ROUNDS, false), (ROUNDS, true), (GAP, false), (2 * ROUNDS + GAP, true)]
        {
            for _ in 0..rounds {
                round().await?;
                wait(ROUND_MILLIS).await;
            }
            // A program without the simulator's allocator counts no bytes.
            let used = self.members.host(member).live_bytes().filter(|used| *used > 0);
            usage.push(used.ok_or(Trouble::Unsuitable)?);
            if is_period && matches!(usage[..], [.., before, after] if after < before + bytes) {
                return Ok(());
            }
        }
        Err(Trouble::Violation(format!("the memory of member {member} keeps growing: {usage:?}")))
    }
}

async fn unread_notifications(lab: Lab) -> Checked {
    lab.ready().await?;
    let client = lab.connect_with_window(1, 1 << 10).await?;
    let mut stream = Conversation::open(&client, None).await?;
    let create = WatchCreateRequest { progress_notify: true, ..WatchCreateRequest::key("idle") };
    (0..2_000).for_each(|_| stream.send(create.clone()));
    stream.until_progress().await?;
    lab.expect_plateau(1, 40_000, async || Ok(())).await
}

async fn unused_tokens(lab: Lab) -> Checked {
    let client = lab.ready().await?;
    enable_auth(&client, lab.channel(1).await?).await?;
    let login = AuthenticateRequest { name: ROOT.into(), password: ROOT.into() };
    let log_in = async move || {
        for _ in 0..24 {
            succeed("a login", client.auth().authenticate(login.clone())).await?;
        }
        Ok(())
    };
    lab.expect_plateau(1, 6_000, log_in).await
}

/// The index lacks the leases of old rows, so even a read without values loads those rows. Such a read, a hash or a
/// count must never hold all values at once.
async fn unwanted_values(lab: Lab) -> Checked {
    const KEYS: usize = 48;
    const VALUE_BYTES: usize = 12_000;
    let (client, mut revision) = (lab.ready().await?, 0);
    for key in 0..KEYS {
        revision = put(&client, &key.to_string(), VALUE_BYTES).await?;
    }
    succeed("a deletion", client.kv().delete_range(DeleteRangeRequest::all())).await?;
    wait(300).await;
    let peak = || {
        lab.members.host(1).take_usage().filter(|it| it.live_bytes > 0).ok_or(Trouble::Unsuitable)
    };
    let anyone = Login { channel: lab.channel(1).await?, token: String::new() };
    let old = RangeRequest { revision, keys_only: true, ..RangeRequest::all() };
    let mut requests = vec![
        ("HashKV", RangeRequest::default()),
        ("Range", RangeRequest { keys_only: false, count_only: true, ..old.clone() }),
    ];
    for target in [SortTarget::Key, SortTarget::Version, SortTarget::Create, SortTarget::Mod] {
        requests.push(("Range", RangeRequest { sort_target: target.into(), ..old.clone() }));
    }
    for (method, request) in requests {
        let before = peak()?.live_bytes;
        anyone.change(method, request.clone()).await?;
        let held = peak()?.peak_bytes.saturating_sub(before) as usize;
        require(held < KEYS * VALUE_BYTES / 2, || {
            format!("{method} {request:?} holds {held} bytes")
        })?;
    }
    Ok(())
}

/// A token from a future log entry makes a request wait for that entry. The client gives up first.
async fn abandoned_requests(lab: Lab) -> Checked {
    enable_auth(&lab.ready().await?, lab.channel(1).await?).await?;
    let login = Login { channel: lab.channel(1).await?, token: "future.1000000".to_owned() };
    let give_up = async move || {
        let calls = join_all((0..24).map(|_| login.call("Range", RangeRequest::key("a"))));
        let answers = SimRuntime::timeout(Duration::from_millis(50), calls).await;
        require(answers.is_err(), || format!("a token from the future gives {answers:?}"))
    };
    lab.expect_plateau(1, 4_000, give_up).await
}

/// The other two members have a quorum, so they never slow the writer down.
async fn unwritten_entries(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    // A follower's log is left out: the follower buffers about 12 MB, which would take too long to fill.
    let (member, files) = *lab.dice.pick(&[(1, "wal"), (1, STATE_FILE), (2, STATE_FILE)]);
    lab.stall(member, files, REACTION, REACTION);
    let before = lab.members.status(3).revision;
    in_background(async move {
        while put(&client, "a", 3_000).await.is_ok() {
            wait(ROUND_MILLIS / 10).await;
        }
    });
    lab.expect_plateau(member, 40_000, async || Ok(())).await?;
    require(lab.members.status(3).revision > before + 2, || "the writer stops too early".to_owned())
}

/// A compaction lists the rows that it drops from the index, and removes them later. `pending_bytes` limits that list.
async fn unremoved_rows(lab: Lab) -> Checked {
    const KEYS: usize = 128;
    const REVISION_BYTES: usize = 16;
    let client = lab.ready().await?;
    let success = (0..KEYS).map(|key| PutRequest::new(key.to_string(), "").into()).collect();
    succeed("a transaction", client.kv().txn(TxnRequest { success, ..Default::default() })).await?;
    succeed("a deletion", client.kv().delete_range(DeleteRangeRequest::all())).await?;
    let compaction = CompactionRequest { revision: put(&client, "a", 0).await?, physical: false };
    succeed("a compaction", client.kv().compact(compaction)).await?;
    // Each deleted key has two rows.
    let Sizes { pending_bytes, chunk_rows, .. } = lab.config.sizes;
    let (listed_max, end) = (pending_bytes / REVISION_BYTES + 2 * chunk_rows, lab.now() + REACTION);
    while lab.now() < end {
        let known = lab.members.cluster.look(1, 0).map_or(0, |view| view.known_keys);
        let metrics = Metrics::parse(&lab.get(1, "/metrics").await?);
        let removed = metrics.sum("etcd_debugging_mvcc_db_compaction_keys_total") as usize;
        if removed == 2 * KEYS {
            return Ok(());
        }
        let listed = (2 * (KEYS + 1 - known)).saturating_sub(removed);
        require(listed <= listed_max, || format!("a compaction lists {listed} rows at once"))?;
        wait(60).await;
    }
    Err(Trouble::Violation("a compaction does not end".to_owned()))
}
