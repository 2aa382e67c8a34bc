//! Seeded mixes of clients together need many times the memory budget. All of them are served within it.

use std::pin::pin;

use bytes::Bytes;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_api::mvccpb::KeyValue;
use detcd_api::v3electionpb::{CampaignRequest, LeaderRequest, LeaderResponse, ProclaimRequest};
use futures_util::future::{join_all, select};
use futures_util::{StreamExt, stream};
use sim::World;
use sim::network::NetworkOptions;
use sim::trace::Trace;
use tonic::Code;

use crate::operator::*;
use crate::overload::{BUDGET_BYTES, open_watch, shrink_budget};

fn with_small_budget(seed: u64, test: impl AsyncFnOnce(&Operator) + Send + 'static) {
    with_memory(seed, None, test);
}

/// With a `limit`, the member chooses its own sizes.
pub(crate) fn with_memory(
    seed: u64,
    limit: Option<u64>,
    test: impl AsyncFnOnce(&Operator) + Send + 'static,
) {
    // The simulator counts the bytes in a socket as the sender's memory.
    let world = |_: &_| {
        let network = NetworkOptions { window_bytes: 32 << 10, ..NetworkOptions::default() };
        let world = World::new(Trace::default(), network);
        world.measure_memory();
        world
    };
    let config = defaults(1, |it| {
        if limit.is_none() {
            shrink_budget(it);
        }
    });
    operate_in(world, seed, config, async move |op| {
        limit.inspect(|limit| op.host(1).limit_memory(*limit));
        wait(5_000).await;
        test(op).await;
        op.world().network().reset_connections(op.client.host().id(), op.host(1).id());
        wait(1_000).await;
        assert_eq!(op.held(1), []);
    });
}

/// The keys below a prefix, whose values have the same order.
struct Data {
    range: RangeRequest,
    pairs: Vec<(Bytes, Bytes)>,
}

impl Data {
    /// Writes up to twice the budget at once.
    async fn write(client: &Api, prefix: &str, total_bytes: usize) -> Self {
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

    fn deletion(&self, prev_kv: bool) -> DeleteRangeRequest {
        let RangeRequest { key, range_end, .. } = self.range.clone();
        DeleteRangeRequest { key, range_end, prev_kv }
    }

    fn expect(&self, kvs: Vec<KeyValue>) {
        assert!(Vec::from_iter(kvs.into_iter().map(|kv| (kv.key, kv.value))) == self.pairs);
    }

    async fn read(&self, client: &Api) {
        let sort_target = pick(&[SortTarget::Key, SortTarget::Value]).into();
        let range = RangeRequest { sort_target, ..self.range.clone() };
        let operations = pick(&[0, 1, 2]);
        if operations == 0 {
            return self.expect(client.kv().range(range).await.unwrap().into_inner().kvs);
        }
        let success = [range.into(), PutRequest::new("other", "").into()][..operations].to_vec();
        let txn = client.kv().txn(TxnRequest { success, ..Default::default() }).await.unwrap();
        match txn.into_inner().responses.remove(0).response {
            Some(response_op::Response::ResponseRange(range)) => self.expect(range.kvs),
            other => panic!("{other:?}"),
        }
    }

    async fn watch_deletion(&self, client: &Api, start_revision: i64) {
        let RangeRequest { key, range_end, .. } = self.range.clone();
        let fragment = pick(&[false, true]);
        let all = WatchCreateRequest::between(key, range_end);
        let create = WatchCreateRequest { start_revision, prev_kv: true, fragment, ..all };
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

async fn mix(op: &Operator) {
    let clients = join_all((0..pick(&[1, 3, 12])).map(|_| op.api(1))).await;
    let kept = Data::write(&clients[0], "kept", BUDGET_BYTES * pick(&[1, 3, 5]) / 8).await;
    let deleted = Data::write(&clients[0], "deleted", 2 * BUDGET_BYTES).await;
    let next_revision = (kept.pairs.len() + deleted.pairs.len() + 2) as i64;
    wait(1_000).await;
    let before = op.usage().live_bytes;
    let work = async |number: usize| {
        let client = &clients[number % clients.len()];
        wait(pick(&[0, 5, 50])).await;
        match number {
            0 => _ = client.kv().delete_range(deleted.deletion(false)).await.unwrap(),
            _ if pick(&[true, false, false]) => deleted.watch_deletion(client, next_revision).await,
            _ => kept.read(client).await,
        }
    };
    join_all((0..24).map(work)).await;
    // A budget that follows the free memory has half of it.
    let held = op.usage().peak_bytes - before;
    assert!((1..2 * BUDGET_BYTES).contains(&(held as usize)), "the clients take {held} bytes");
}

#[test]
fn large_writes_reads_and_events_wait_for_each_other() {
    for seed in 0..12 {
        with_small_budget(seed, mix);
    }
}

type Pairs = Vec<(Bytes, Bytes)>;

/// Draws operations, and applies them to `data`. Adds the key-values that each must return to `lists`.
fn draw_branch(data: &mut Data, is_writing: bool, lists: &mut Vec<Pairs>) -> Vec<RequestOp> {
    let draw = |_| {
        let any = below(data.pairs.len().max(1));
        let (op, list): (RequestOp, _) = match pick(&[0, 0, 1, 2, 3, 4, 5]) {
            1 => {
                let (limit, mut sorted) = (pick(&[0, 3]), data.pairs.clone());
                sorted.sort_by(|a, b| b.1.cmp(&a.1));
                sorted.truncate(if limit > 0 { limit as usize } else { usize::MAX });
                let (sort_target, sort_order) =
                    (SortTarget::Value.into(), SortOrder::Descend.into());
                let range = RangeRequest { sort_target, sort_order, limit, ..data.range.clone() };
                (range.into(), sorted)
            }
            2 if is_writing && !data.pairs.is_empty() => {
                let pair = data.pairs.remove(any);
                let deletion = DeleteRangeRequest::key(pair.0.clone());
                (DeleteRangeRequest { prev_kv: true, ..deletion }.into(), vec![pair])
            }
            3 if is_writing && pick(&[true, false, false]) => {
                (data.deletion(true).into(), std::mem::take(&mut data.pairs))
            }
            4 if is_writing => {
                let success = draw_branch(data, pick(&[false, true]), lists);
                return vec![TxnRequest { success, ..Default::default() }.into()];
            }
            5 => {
                let gets = Vec::from_iter(data.pairs.iter().cycle().skip(any).take(15).cloned());
                lists.extend(gets.iter().map(|pair| vec![pair.clone()]));
                return gets.into_iter().map(|(key, _)| RangeRequest::key(key).into()).collect();
            }
            _ => (data.range.clone().into(), data.pairs.clone()),
        };
        lists.push(list);
        vec![op]
    };
    (0..pick(&[1, 2, 3])).flat_map(draw).collect()
}

fn returned(txn: TxnResponse) -> Vec<Pairs> {
    use response_op::Response::{ResponseDeleteRange, ResponseRange, ResponseTxn};
    let pairs = |kvs: Vec<KeyValue>| vec![kvs.into_iter().map(|kv| (kv.key, kv.value)).collect()];
    let lists = |op: ResponseOp| match op.response {
        Some(ResponseRange(it)) if it.more == (it.count > it.kvs.len() as i64) => pairs(it.kvs),
        Some(ResponseDeleteRange(it)) if it.deleted == it.prev_kvs.len() as i64 => {
            pairs(it.prev_kvs)
        }
        Some(ResponseTxn(nested)) => returned(nested),
        other => panic!("{other:?}"),
    };
    txn.responses.into_iter().flat_map(lists).collect()
}

/// Transactions compare and return twice the budget, several times over. Another client compacts all the time.
async fn large_transactions(op: &Operator) {
    let (client, compactor) = (op.api(1).await, op.api(1).await);
    let mut data = Data::write(&client, "data", 2 * BUDGET_BYTES).await;
    wait(1_000).await;
    let before = op.usage().live_bytes;
    let transactions = async {
        let RangeRequest { key, range_end, .. } = data.range.clone();
        for _ in 0..3 {
            let compare = Compare {
                key: key.clone(),
                range_end: range_end.clone(),
                result: compare::CompareResult::Greater.into(),
                target: compare::CompareTarget::Value.into(),
                target_union: Some(compare::TargetUnion::Value(pick(&["0", "00001"]).into())),
            };
            let Some(compare::TargetUnion::Value(target)) = &compare.target_union else { panic!() };
            let holds = !data.pairs.is_empty() && data.pairs.iter().all(|it| it.1 > target);
            let mut lists = Vec::new();
            let branch = draw_branch(&mut data, pick(&[false, true, true]), &mut lists);
            let txn =
                TxnRequest { compare: vec![compare], success: branch.clone(), failure: branch };
            let response = client.kv().txn(txn).await.unwrap().into_inner();
            assert!(response.succeeded == holds && returned(response) == lists);
        }
        let deletion = data.deletion(true);
        data.expect(client.kv().delete_range(deletion).await.unwrap().into_inner().prev_kvs);
    };
    let compactions = async {
        loop {
            let revision = put(&compactor, "other", 0).await;
            compactor.kv().compact(CompactionRequest { revision, physical: false }).await.unwrap();
        }
    };
    select(pin!(transactions), pin!(compactions)).await;
    let held = op.usage().peak_bytes - before;
    assert!((held as usize) < 3 * BUDGET_BYTES / 2, "the client takes {held} bytes");
}

#[test]
fn transactions_and_deletions_return_more_than_the_budget() {
    for seed in 0..10 {
        with_small_budget(seed, large_transactions);
    }
}

#[test]
fn small_writes_wait_for_room_for_their_previous_values() {
    with_small_budget(1, async |op| {
        let client = op.api(1).await;
        let data = Data::write(&client, "data", 4 * BUDGET_BYTES).await;
        wait(1_000).await;
        let before = op.usage().live_bytes;
        let delete = async |(key, _): (Bytes, Bytes)| {
            let request = DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::key(key) };
            client.kv().delete_range(request).await.unwrap().into_inner().prev_kvs
        };
        let mut previous = Vec::new();
        for pairs in data.pairs.chunks(200) {
            previous.extend(join_all(Vec::from_iter(pairs.iter().cloned().map(delete))).await);
        }
        data.expect(previous.concat());
        let held = op.usage().peak_bytes - before;
        assert!((held as usize) < 2 * BUDGET_BYTES, "the client takes {held} bytes");
    });
}

/// Writes a thousand keys of 1 KB.
async fn write_long_keys(client: &Api) {
    for batch in 0..10 {
        let put = |at| PutRequest::new(format!("{batch}/{at:01000}"), format!("{}", at % 7)).into();
        let txn = TxnRequest { success: (0..100).map(put).collect(), ..Default::default() };
        client.kv().txn(txn).await.unwrap();
    }
}

#[test]
fn lists_without_values_may_exceed_the_budget() {
    with_small_budget(1, async |op| {
        let client = op.api(1).await;
        write_long_keys(&client).await;
        for sort_target in [SortTarget::Key, SortTarget::Mod, SortTarget::Value] {
            let (sort_target, sort_order) = (sort_target.into(), SortOrder::Descend.into());
            let range = RangeRequest { sort_target, sort_order, ..RangeRequest::all() };
            let mut kvs = client.kv().range(range.clone()).await.unwrap().into_inner().kvs;
            kvs.iter_mut().for_each(|kv| kv.value.clear());
            let before = op.usage().live_bytes;
            let success = vec![RangeRequest { keys_only: true, ..range }.into(); 12];
            let txn = client.kv().txn(TxnRequest { success, ..Default::default() }).await.unwrap();
            for op in txn.into_inner().responses {
                use response_op::Response::ResponseRange;
                assert!(matches!(op.response, Some(ResponseRange(list)) if list.kvs == kvs));
            }
            let held = op.usage().peak_bytes - before;
            assert!((held as usize) < BUDGET_BYTES, "the client takes {held} bytes");
        }
    });
}

#[test]
fn a_write_fails_unchanged_only_if_the_keys_of_its_chosen_branch_would_not_fit() {
    with_small_budget(1, async |op| {
        let client = op.api(1).await;
        write_long_keys(&client).await;
        let keys = RangeRequest { keys_only: true, min_mod_revision: 1, ..RangeRequest::all() };
        let first =
            RangeRequest { limit: 1, sort_target: SortTarget::Create.into(), ..keys.clone() };
        let branch = |list: &RangeRequest| {
            [vec![PutRequest::new("new", "").into()], vec![list.clone().into(); 50]].concat()
        };
        for (created, code, count) in [(0, Code::ResourceExhausted, 0), (1, Code::Ok, 1)] {
            let compare = vec![Compare::created_at("absent", created)];
            let txn = TxnRequest { compare, success: branch(&keys), failure: branch(&first) };
            let answer = client.kv().txn(txn).await;
            assert_eq!(answer.map_or_else(|status| status.code(), |_| Code::Ok), code);
            let found = client.kv().range(RangeRequest::key("new")).await.unwrap();
            assert_eq!(found.into_inner().count, count);
        }
    });
}

#[test]
fn unread_observers_take_bounded_memory_and_miss_no_value() {
    with_small_budget(1, async |op| {
        let (leader, careless) = (op.api(1).await, op.api(1).await);
        let campaign = CampaignRequest { name: "e".into(), ..Default::default() };
        let key = leader.election().campaign(campaign).await.unwrap().into_inner().leader;
        let mut observers = Vec::new();
        for _ in 0..30 {
            let observer = careless.election().observe(LeaderRequest { name: "e".into() }).await;
            observers.push(observer.unwrap().into_inner());
            observers.last_mut().unwrap().message().await.unwrap();
        }
        let before = op.usage().live_bytes;
        let value = |number| Bytes::from(vec![number; 100_000]);
        for number in 0..40 {
            let request = ProclaimRequest { leader: key.clone(), value: value(number) };
            leader.election().proclaim(request).await.unwrap();
            wait(100).await;
        }
        let read = async |mut observer: tonic::Streaming<LeaderResponse>| {
            for number in 0..40 {
                let kv = observer.message().await.unwrap().unwrap().kv.unwrap();
                assert!(kv.value == value(number));
            }
        };
        join_all(observers.into_iter().map(read)).await;
        let held = op.usage().peak_bytes - before;
        assert!((held as usize) < 3 * BUDGET_BYTES, "the client takes {held} bytes");
    });
}

#[test]
fn a_flood_of_new_watchers_is_held_back_and_its_stream_goes_on() {
    with_small_budget(1, async |op| {
        let client = op.api(1).await;
        let key = || vec![b'k'; 7 << 10];
        let create = move |_| WatchRequest::from(WatchCreateRequest::key(key()));
        let open = async |count| {
            let requests = stream::iter((0..count).map(create));
            let mut responses = client.watch().watch(requests).await.unwrap().into_inner();
            while let Some(created) = timeout(1_000, responses.next()).await {
                assert!(!created.unwrap().unwrap().canceled);
            }
            responses
        };
        let (few, mut flood) = (open(100).await, open(5_000).await);
        drop(few);
        assert!(flood.message().await.unwrap().unwrap().created);
        op.api(1).await.kv().put(PutRequest::new(key(), "")).await.unwrap();
        while flood.message().await.unwrap().unwrap().events.is_empty() {}
    });
}

#[test]
fn too_many_watchers_wait_for_a_cancellation_and_leave_room_for_calls() {
    with_small_budget(1, async |op| {
        let client = op.api(1).await;
        let (requests, mut responses) = open_watch(&client).await.unwrap();
        let mut watchers = 0;
        loop {
            requests.send(WatchCreateRequest::key(vec![b'k'; 7 << 10]).into()).unwrap();
            let Some(created) = timeout(1_000, responses.next()).await else { break };
            assert!(!created.unwrap().unwrap().canceled && watchers < BUDGET_BYTES / (8 << 10));
            watchers += 1;
        }
        assert!(watchers > BUDGET_BYTES / (16 << 10), "only {watchers} watchers fit");
        let held = op.held(1);
        assert!(held.contains(&("connections", 1)) && held.contains(&("watchers", watchers)));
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
