//! Runs a careless client beside a polite one, on a member with a small memory budget.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::range_request::SortOrder;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use futures_util::FutureExt;
use futures_util::future::{select, try_join_all};
use http_body_util::BodyExt;
use openraft_rt::AsyncRuntime;
use sim::{ClusterConfig, SimRuntime};
use tonic::body::Body;
use tower_service::Service;

use super::{Experiment, Lab, REACTION, client_limits, compact, filler, put, settings, wait};
use crate::dice::Dice;
use crate::run::operator::drills::leases::{grant, renew};
use crate::run::operator::drills::login::{Login, ROOT, enable_auth};
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::requests::{accepted, succeed};
use crate::run::operator::drills::watches::Conversation;
use crate::run::operator::mistakes::{Checked, Trouble, require};

pub(super) const EXPERIMENTS: [Experiment; 8] = [
    Experiment {
        name: "unpaged reads",
        settings: small_budget,
        perform: |lab| unpaged_reads(lab).boxed(),
    },
    Experiment {
        name: "unread watches",
        settings: small_budget,
        perform: |lab| unread_watches(lab).boxed(),
    },
    Experiment {
        name: "idle JSON watches",
        settings: small_budget,
        perform: |lab| idle_json_watches(lab).boxed(),
    },
    Experiment {
        name: "a flood of writes",
        settings: |_| settings(1, |_| {}),
        perform: |lab| flood_of_writes(lab).boxed(),
    },
    Experiment {
        name: "abandoned writes",
        settings: |_| settings(1, |_| {}),
        perform: |lab| abandoned_writes(lab).boxed(),
    },
    Experiment {
        name: "a lasting flood of writes",
        settings: |_| settings(1, |it| it.wal_segment_bytes = 16 << 20),
        perform: |lab| lasting_flood(lab).boxed(),
    },
    Experiment {
        name: "urgent calls",
        settings: |dice| settings(3, |it| *it = small_budget(dice).member),
        perform: |lab| urgent_calls(lab).boxed(),
    },
    client_limits::EXPERIMENT,
];

const BUDGET_BYTES: usize = 4 << 20;

fn small_budget(dice: &mut Dice) -> ClusterConfig {
    settings(1, |it| {
        it.memory_budget_bytes = BUDGET_BYTES;
        (it.sizes.chunk_rows, it.sizes.chunk_bytes) = (*dice.pick(&[7, 1000]), 64 << 10);
        (it.sizes.row_cache_bytes, it.sizes.log_cache_bytes) = (0, 0);
    })
}

impl Lab {
    /// Stores more than the largest result that the budget holds. Returns the keys with their sizes, in key order.
    async fn fill(&mut self, client: &Client<Channel>) -> Checked<Vec<(String, usize)>> {
        let (mut keys, mut total) = (Vec::new(), 0);
        while total < BUDGET_BYTES * 7 / 8 {
            let key = format!("d{}/{}", self.dice.below(10), keys.len());
            let bytes = *self.dice.pick(&[0, 300, 20_000, 90_000]);
            put(client, &key, bytes).await?;
            keys.push((key, bytes));
            total += bytes;
        }
        wait(500).await;
        keys.sort();
        Ok(keys)
    }

    /// Fails if the member needs more than its budget during `work`. A program without the simulator's allocator
    /// counts no bytes.
    async fn within_budget<T>(&self, work: impl Future<Output = Checked<T>>) -> Checked<T> {
        let usage = || {
            self.members
                .host(1)
                .take_usage()
                .filter(|it| it.live_bytes > 0)
                .ok_or(Trouble::Unsuitable)
        };
        let (before, result) = (usage()?.live_bytes, work.await?);
        let held = usage()?.peak_bytes.saturating_sub(before) as usize;
        require(held < BUDGET_BYTES, || format!("a careless client takes {held} bytes"))?;
        Ok(result)
    }

    async fn metric_of_first(&self, name: &str) -> Checked<f64> {
        Ok(Metrics::parse(&self.get(1, "/metrics").await?).sum(name))
    }

    async fn expect_free_budget(&self) -> Checked {
        wait(500).await;
        let used = self.metric_of_first("detcd_memory_used_bytes").await?;
        require(used == 0.0, || format!("{used} bytes of the budget stay in use"))
    }
}

async fn unpaged_reads(mut lab: Lab) -> Checked {
    let polite = lab.ready().await?;
    let mut keys = lab.fill(&polite).await?;
    let mut range = RangeRequest::between("d", "e");
    // This row is still in memory when the reads begin.
    put(&polite, "dz", 9).await?;
    keys.push(("dz".to_owned(), 9));
    if lab.dice.below(2) == 0 {
        range.set_sort_order(SortOrder::Descend);
        keys.reverse();
    }
    let careless = lab.connect_with_window(1, 8 << 10).await?;
    let read = async |_| {
        let kvs = succeed("an unpaged read", careless.kv().range(range.clone())).await?.kvs;
        let expected =
            keys.iter().map(|(key, bytes)| (key.as_bytes(), filler(key.as_bytes(), *bytes)));
        require(kvs.iter().map(|kv| (&kv.key[..], kv.value.to_vec())).eq(expected), || {
            format!("an unpaged read returns {} of {} keys, or wrong values", kvs.len(), keys.len())
        })
    };
    let removal = async {
        // The reads must have their revision first.
        let end = lab.now() + REACTION;
        while lab.now() < end && lab.metric_of_first("detcd_memory_used_bytes").await? < 100_000.0 {
            wait(1).await;
        }
        succeed("a deletion", polite.kv().delete_range(DeleteRangeRequest::all())).await?;
        compact(&polite, put(&polite, "polite", 0).await?).await?;
        let is_reading = lab.metric_of_first("detcd_memory_used_bytes").await? > 0.0;
        if is_reading { Ok(()) } else { Err(Trouble::Unsuitable) }
    };
    lab.within_budget(async { tokio::try_join!(biased; try_join_all((0..3).map(read)), removal) })
        .await?;
    lab.expect_free_budget().await
}

async fn unread_watches(mut lab: Lab) -> Checked {
    let polite = lab.ready().await?;
    let keys = lab.fill(&polite).await?.len();
    let create = WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::all() };
    let (careless, mut unread) = (lab.connect_with_window(1, 1 << 10).await?, Vec::new());
    let opening = async {
        for _ in 0..30 {
            unread.push(Conversation::open(&careless, None).await?);
        }
        unread.iter().for_each(|stream| stream.send(create.clone()));
        wait(1000).await;
        Ok(())
    };
    lab.within_budget(opening).await?;
    let mut stream = Conversation::open(&polite, None).await?;
    stream.send(create);
    let events: usize = stream.until_progress().await?.iter().map(|it| it.events.len()).sum();
    require(events == keys, || format!("a polite watcher gets {events} of {keys} events"))?;
    drop(stream);
    let slowed = lab.metric_of_first("detcd_slowed_clients").await?;
    require(slowed > 0.0, || "the metrics name no slowed client".to_owned())?;
    // The member closes the connection. The first period may still have seen progress.
    wait(63_000).await;
    lab.expect_free_budget().await
}

/// A stream keeps no buffer for a message that it has sent.
async fn idle_json_watches(lab: Lab) -> Checked {
    const VALUE_BYTES: usize = 256 << 10;
    const WATCH: &str = r#"{"create_request": {"key": "YQ==", "start_revision": 1}}"#;
    put(&lab.ready().await?, "a", VALUE_BYTES).await?;
    let (channel, mut streams) = (lab.channel(1).await?, Vec::new());
    let watch = || async {
        let request =
            http::Request::post("http://member/v3/watch").body(Body::new(WATCH.to_owned()));
        let (mut body, mut bytes) =
            (channel.clone().call(request.ok()?).await.ok()?.into_body(), 0);
        while bytes < VALUE_BYTES * 4 / 3 {
            bytes += body.frame().await?.ok()?.data_ref()?.len();
        }
        Some(body)
    };
    lab.within_budget(async {
        for _ in 0..BUDGET_BYTES / VALUE_BYTES {
            let stream = SimRuntime::timeout(REACTION, watch()).await.ok().flatten();
            require(stream.is_some(), || "a JSON watch lacks its event".to_owned())?;
            streams.push(stream);
        }
        Ok(())
    })
    .await
}

/// The polite write waits for the writes in flight, but not for the flood's queue.
async fn flood_of_writes(lab: Lab) -> Checked {
    const WRITES: usize = 4500;
    /// The writes in flight, and those that get their turns at the same moment as the polite one.
    const AHEAD_MAX: i64 = 2 * 1400;
    /// Each connection has too few writes to be restrained, so all writes meet in one queue.
    const CONNECTIONS: usize = 30;
    let polite = lab.ready().await?;
    let careless = try_join_all((0..CONNECTIONS).map(|_| lab.connect(1))).await?;
    let first = put(&polite, "polite", 0).await?;
    let (begin, sync) = (lab.now(), Duration::from_millis(80));
    lab.stall(1, "wal", sync, REACTION);
    let late = async {
        wait(70).await;
        put(&polite, "polite", 0).await
    };
    let flood = try_join_all((0..WRITES).map(|at| put(&careless[at % CONNECTIONS], "flood", 0)));
    let ahead = tokio::try_join!(biased; flood, late)?.1 - first;
    require(ahead <= AHEAD_MAX, || format!("a polite write waits for {ahead} writes of a flood"))?;
    // The flood needs four rounds of turns, with a few syncs each.
    let took = lab.now() - begin;
    require(took < 16 * sync, || format!("a flood takes {took:?}"))?;
    lab.expect_free_budget().await
}

/// A user's flood runs at full speed until it meets another user. No single connection of it counts as a flood.
async fn lasting_flood(lab: Lab) -> Checked {
    const LANES: usize = 48;
    let (polite, sync) = (lab.ready().await?, Duration::from_millis(200));
    let careless = try_join_all((0..LANES / 4).map(|_| lab.connect(1))).await?;
    let root = enable_auth(&polite, lab.channel(1).await?).await?;
    let ann = second_user(&polite, &root).await?;
    let write = |client: &Client<Channel>, user: &Login, bytes| {
        let (mut kv, request) = (client.kv(), user.sign(PutRequest::new("key", vec![0; bytes])));
        async move { Ok(succeed("a put", kv.put(request)).await?.header.unwrap_or_default().revision) }
    };
    let lane = async |lane: usize, writes| -> Checked {
        for _ in 0..writes {
            write(&careless[lane / 4], &root, 64 << 10).await?;
        }
        Ok(())
    };
    lab.stall(1, "wal", sync, REACTION);
    let begin = lab.now();
    try_join_all((0..LANES).map(|it| lane(it, 2))).await?;
    let took = lab.now() - begin;
    require(took < 7 * sync, || format!("a flood alone takes {took:?}"))?;
    let polite_writes = async {
        wait(150).await;
        write(&polite, &ann, 0).await?;
        let second = write(&polite, &ann, 0).await?;
        let between = write(&polite, &ann, 0).await? - second - 1;
        // Without a restraint, every lane writes in this time.
        require(between < LANES as i64, || {
            format!("a flood gets {between} writes between two polite ones")
        })
    };
    tokio::try_join!(biased; try_join_all((0..LANES).map(|it| lane(it, 3))), polite_writes)?;
    lab.expect_free_budget().await
}

async fn second_user(client: &Client<Channel>, root: &Login) -> Checked<Login> {
    let (mut auth, name) = (client.auth(), "ann");
    succeed("a new user", auth.user_add(root.sign(AuthUserAddRequest::new(name, name)))).await?;
    let role = AuthUserGrantRoleRequest { user: name.into(), role: ROOT.into() };
    succeed("a grant", auth.user_grant_role(root.sign(role))).await?;
    let login = AuthenticateRequest { name: name.into(), password: name.into() };
    let token = succeed("a login", auth.authenticate(login)).await?.token;
    Ok(Login { channel: root.channel.clone(), token })
}

/// Renewals, health checks and Raft's messages pass when careless clients have used up their memory.
async fn urgent_calls(mut lab: Lab) -> Checked {
    let polite = lab.ready().await?;
    lab.fill(&polite).await?;
    let (member, term) = (lab.any_member(), lab.status_of(1).await?.raft_term);
    let clients = [lab.connect_with_window(member, 1 << 10).await?, lab.connect(member).await?];
    let mut streams = Vec::new();
    for _ in 0..30 {
        let stream = Conversation::open(&clients[0], None).await?;
        stream.send(WatchCreateRequest { start_revision: 1, ..WatchCreateRequest::all() });
        streams.push(stream);
    }
    while let Ok(stream) = Conversation::open(&clients[1], None).await {
        require(streams.len() < 450, || "a member refuses no call".to_owned())?;
        streams.push(stream);
    }
    let (lease, ttl) = grant(&polite, Duration::from_secs(1)).await?;
    let (end, neighbour) = (lab.now() + 3 * ttl, lab.connect(member).await?);
    while lab.now() < end {
        let is_alive = accepted("a renewal", renew(&clients[1], lease).await)?;
        let status =
            succeed("the status", clients[1].maintenance().status(StatusRequest {})).await?;
        require(is_alive && status.raft_term == term, || {
            "a careless client ends a lease or a term".to_owned()
        })?;
        lab.get(member, "/health").await?;
        put(&neighbour, "polite", 0).await?;
        wait(300).await;
    }
    Ok(())
}

/// A client that cancels its writes gets no more of them into the log than one that waits.
async fn abandoned_writes(lab: Lab) -> Checked {
    const VALUE_BYTES: usize = 256 << 10;
    const IN_FLIGHT: i64 = 16;
    let (polite, careless) = (lab.ready().await?, lab.connect(1).await?);
    let first = put(&polite, "polite", 0).await?;
    lab.stall(1, "wal", Duration::from_secs(2), Duration::from_secs(1));
    for _ in 0..2 * IN_FLIGHT {
        select(put(&careless, "flood", VALUE_BYTES).boxed(), wait(30).boxed()).await;
    }
    let ahead = put(&polite, "polite", 0).await? - first - 1;
    require(ahead <= IN_FLIGHT, || format!("a polite write waits for {ahead} abandoned writes"))?;
    lab.expect_free_budget().await
}
