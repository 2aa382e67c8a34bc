//! Seeded mixes of clients together need many times the memory budget. All of them are served within it.

#![expect(clippy::unwrap_used, reason = "a failed test panics")]

use std::cmp::Ordering::{Greater, Less};
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Client;
use detcd_api::etcdserverpb::range_request::SortTarget;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_api::mvccpb::KeyValue;
use detcd_node::grpc::Channel;
use detcd_runtime::Runtime;
use futures_util::future::join_all;
use futures_util::{StreamExt, stream};
use openraft_rt::AsyncRuntime;
use sim::{ClientHost, Cluster, ClusterConfig, SimRuntime, World, run};
use tonic::Code;

type R = SimRuntime;

const SECOND: Duration = Duration::from_secs(1);
const BUDGET_BYTES: usize = 4 << 20;

fn pick<T: Copy>(choices: &[T]) -> T {
    choices[R::random_u64() as usize % choices.len()]
}

async fn connect(host: &ClientHost) -> Client<Channel> {
    host.api(1, SECOND).await.unwrap()
}

fn with_small_budget<F: Future<Output = ()> + Send + 'static>(
    seed: u64,
    test: fn(Cluster, ClientHost) -> F,
) {
    run(seed, move || async move {
        let (world, mut config) = (World::default(), ClusterConfig::with_members(1));
        world.measure_memory();
        config.member.memory_budget_bytes = BUDGET_BYTES;
        let sizes = &mut config.member.sizes;
        (sizes.row_cache_bytes, sizes.log_cache_bytes, sizes.chunk_bytes) = (0, 0, 64 << 10);
        let cluster = Cluster::boot(&world, &config);
        let host = cluster.client("client", 1);
        R::sleep(5 * SECOND).await;
        let task = host.host().spawn(test(cluster, host.clone()));
        R::timeout(600 * SECOND, task).await.expect("no client waits for ever").unwrap();
    });
}

/// The keys below a prefix, whose values have the same order.
struct Data {
    range: RangeRequest,
    pairs: Vec<(Bytes, Bytes)>,
}

impl Data {
    /// Writes up to twice the budget at once.
    async fn write(client: &Client<Channel>, prefix: &str, total_bytes: usize) -> Self {
        let bytes = pick(&[9_000, 70_000, 250_000]);
        let pair =
            |at| (format!("{prefix}/{at:05}").into(), format!("{at:05}").repeat(bytes / 5).into());
        let pairs: Vec<(Bytes, Bytes)> = (0..total_bytes / bytes).map(pair).collect();
        for pairs in pairs.chunks(32) {
            let put =
                async |(key, value)| client.kv().put(PutRequest::new(key, value)).await.unwrap();
            join_all(Vec::from_iter(pairs.iter().cloned().map(put))).await;
        }
        Self { range: RangeRequest::between(format!("{prefix}/"), format!("{prefix}0")), pairs }
    }

    fn expect(&self, kvs: Vec<KeyValue>) {
        assert!(Vec::from_iter(kvs.into_iter().map(|kv| (kv.key, kv.value))) == self.pairs);
    }

    async fn read(&self, client: &Client<Channel>) {
        let sort_target = pick(&[SortTarget::Key, SortTarget::Value]).into();
        let range = RangeRequest { sort_target, ..self.range.clone() };
        let operations = pick(&[0, 1, 2]);
        if operations == 0 {
            return self.expect(client.kv().range(range).await.unwrap().into_inner().kvs);
        }
        let success = [range.into(), PutRequest::new("other", "").into()][..operations].to_vec();
        let mut txn = client
            .kv()
            .txn(TxnRequest { success, ..Default::default() })
            .await
            .unwrap()
            .into_inner();
        match txn.responses.remove(0).response {
            Some(response_op::Response::ResponseRange(range)) => self.expect(range.kvs),
            other => panic!("{other:?}"),
        }
    }

    async fn watch_deletion(&self, client: &Client<Channel>, start_revision: i64) {
        let RangeRequest { key, range_end, .. } = self.range.clone();
        let fragment = pick(&[false, true]);
        let create = WatchCreateRequest {
            key,
            range_end,
            start_revision,
            prev_kv: true,
            fragment,
            ..Default::default()
        };
        let mut responses =
            client.watch().watch(stream::iter([create.into()])).await.unwrap().into_inner();
        let (mut previous, mut is_complete) = (Vec::new(), false);
        while !is_complete {
            let response = responses.message().await.unwrap().unwrap();
            assert!(fragment || !response.fragment);
            is_complete = !response.created && !response.fragment;
            previous.extend(response.events.into_iter().filter_map(|event| event.prev_kv));
        }
        self.expect(previous);
    }
}

async fn mix(cluster: Cluster, host: ClientHost) {
    let clients = join_all((0..pick(&[1, 3, 12])).map(|_| connect(&host))).await;
    let kept = Data::write(&clients[0], "kept", BUDGET_BYTES * pick(&[1, 3, 5]) / 8).await;
    let deleted = Data::write(&clients[0], "deleted", 2 * BUDGET_BYTES).await;
    let next_revision = (kept.pairs.len() + deleted.pairs.len() + 2) as i64;
    R::sleep(SECOND).await;
    let before = cluster.host(1).take_usage().unwrap().live_bytes;
    let work = async |number: usize| {
        let client = &clients[number % clients.len()];
        R::sleep(Duration::from_millis(pick(&[0, 5, 50]))).await;
        match number {
            0 => {
                let RangeRequest { key, range_end, .. } = deleted.range.clone();
                client
                    .kv()
                    .delete_range(DeleteRangeRequest { key, range_end, prev_kv: false })
                    .await
                    .unwrap();
            }
            _ if pick(&[true, false, false]) => deleted.watch_deletion(client, next_revision).await,
            _ => kept.read(client).await,
        }
    };
    join_all((0..24).map(work)).await;
    // A budget that follows the free memory has half of it.
    let held = cluster.host(1).take_usage().unwrap().peak_bytes - before;
    assert!((1..2 * BUDGET_BYTES).contains(&(held as usize)), "the clients take {held} bytes");
}

#[test]
fn large_writes_reads_and_events_wait_for_each_other() {
    for seed in 0..12 {
        with_small_budget(seed, mix);
    }
}

/// A transaction with one list of twice the budget, among small operations on the same keys.
async fn large_list(cluster: Cluster, host: ClientHost) {
    use response_op::Response::{ResponseDeleteRange, ResponseRange};
    let client = connect(&host).await;
    let mut data = Data::write(&client, "data", 2 * BUDGET_BYTES).await;
    R::sleep(SECOND).await;
    let before = cluster.host(1).take_usage().unwrap().live_bytes;
    let RangeRequest { key, range_end, .. } = data.range.clone();
    let deletion = DeleteRangeRequest { key, range_end, prev_kv: true };
    let get = RequestOp::from(RangeRequest::key(data.pairs[0].0.clone()));
    for is_last in [false, false, false, true] {
        if is_last && pick(&[false, true]) {
            data.expect(client.kv().delete_range(deletion).await.unwrap().into_inner().prev_kvs);
            break;
        }
        let mut branch = vec![get.clone(); pick(&[0, 1, 2])];
        let removal = DeleteRangeRequest::key(data.pairs.last().unwrap().0.clone());
        let order = if is_last { None } else { pick(&[None, Some(Less), Some(Greater)]) };
        if order == Some(Less) {
            branch.push(removal.clone().into());
            data.pairs.pop();
        }
        let position = branch.len();
        branch.push(if is_last { deletion.clone().into() } else { data.range.clone().into() });
        branch.push(if order == Some(Greater) { removal.into() } else { get.clone() });
        let compare = vec![Compare::created_at("absent", pick(&[0, 1]))];
        let txn = TxnRequest { compare, success: branch.clone(), failure: branch };
        let mut responses = client.kv().txn(txn).await.unwrap().into_inner().responses;
        assert_eq!(responses.len(), position + 2);
        let (count, kvs) = match responses.remove(position).response {
            Some(ResponseRange(it)) => (it.count, it.kvs),
            Some(ResponseDeleteRange(it)) => (it.deleted, it.prev_kvs),
            other => panic!("{other:?}"),
        };
        assert_eq!(count, data.pairs.len() as i64);
        data.expect(kvs);
        data.pairs.pop_if(|_| order == Some(Greater));
    }
    let held = cluster.host(1).take_usage().unwrap().peak_bytes - before;
    assert!((held as usize) < 3 * BUDGET_BYTES / 2, "the client takes {held} bytes");
}

#[test]
fn a_transaction_or_a_deletion_returns_more_than_the_budget() {
    for seed in 0..10 {
        with_small_budget(seed, large_list);
    }
}

#[test]
fn two_sorts_that_fit_only_alone_do_not_wait_for_each_other() {
    with_small_budget(1, |_, host| async move {
        let client = connect(&host).await;
        let data = Data::write(&client, "data", 5 * BUDGET_BYTES / 8).await;
        let more = Data::write(&client, "more", 5 * BUDGET_BYTES / 8).await;
        let sorted =
            |it: Data| RangeRequest { sort_target: SortTarget::Value.into(), ..it.range }.into();
        let txn = TxnRequest { success: [data, more].map(sorted).into(), ..Default::default() };
        assert_eq!(client.kv().txn(txn).await.unwrap_err().code(), Code::ResourceExhausted);
    });
}

#[test]
fn too_many_watchers_wait_for_a_cancellation_and_leave_room_for_calls() {
    with_small_budget(1, |_, host| async move {
        let (client, (requests, mut queue)) =
            (connect(&host).await, tokio::sync::mpsc::unbounded_channel());
        let queue = stream::poll_fn(move |task| queue.poll_recv(task));
        let mut responses = client.watch().watch(queue).await.unwrap().into_inner();
        let mut watchers = 0;
        loop {
            requests.send(WatchCreateRequest::key(vec![b'k'; 7 << 10]).into()).unwrap();
            let Ok(created) = R::timeout(SECOND, responses.next()).await else { break };
            assert!(!created.unwrap().unwrap().canceled && watchers < BUDGET_BYTES / (8 << 10));
            watchers += 1;
        }
        assert!(watchers > BUDGET_BYTES / (16 << 10), "only {watchers} watchers fit");
        let refusal = client.watch().watch(stream::pending::<WatchRequest>()).await.unwrap_err();
        assert_eq!(
            (refusal.code(), refusal.message()),
            (Code::Unavailable, "there is no connection available")
        );
        Data::write(&client, "data", 250_000).await.read(&client).await;
        let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 0 });
        requests.send(WatchRequest { request_union: Some(cancel) }).unwrap();
        assert!(responses.message().await.unwrap().unwrap().canceled);
        assert_eq!(responses.message().await.unwrap().unwrap().watch_id, watchers as i64);
    });
}
