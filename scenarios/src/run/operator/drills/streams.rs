//! The drill in which one stream creates and cancels lagging watchers and asks for progress, while a compaction may
//! overtake those watchers. Each request must get its response. The history checkers cannot demand that, because faults
//! break streams.

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use futures_util::{StreamExt, stream};
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;

use super::Instructor;
use super::requests::{accepted, answer};
use super::watches::{WHOLE_STREAM, next, watch};
use crate::dice::Dice;
use crate::run::operator::mistakes::{Checked, Trouble, insist, require};

const KEY: &str = "streams";
const PUTS: i64 = 12;
/// A stream that is silent for this long has sent everything.
const SILENCE: Duration = Duration::from_millis(1_500);
/// A message may exceed `max-request-bytes` by this much.
const MESSAGE_OVERHEAD_BYTES: usize = 512 << 10;
/// With another `max-request-bytes`, filling two fragments would take too long.
const REQUEST_BYTES: RangeInclusive<usize> = 16 << 10..=64 << 10;

/// The watchers that a client has requested, by their ids.
type Watchers = BTreeMap<i64, Watcher>;

#[derive(Debug, Default)]
struct Watcher {
    /// The first revision whose event has not arrived.
    next: i64,
    is_cancelled: bool,
    /// Whether the client asked for progress after the creation.
    awaits_progress: bool,
    is_created: bool,
    is_compacted: bool,
    is_ended: bool,
}

impl Instructor {
    pub(super) async fn streams(&mut self) -> Checked {
        if self.plan.quota > 0 || !self.plan.auto_compaction.is_zero() {
            return Err(Trouble::Unsuitable);
        }
        let member = self.any_member();
        self.await_service(member).await?;
        let client = self.connect(member).await?;
        for _ in 0..3 {
            let revisions = write(&client).await?;
            self.members.host(member).preempt_for(Duration::from_millis(200));
            converse(&client, revisions, &mut self.dice).await?;
        }
        match self.plan.max_request_bytes {
            limit if REQUEST_BYTES.contains(&limit) => fragments(&client, limit).await,
            _ => Ok(()),
        }
    }
}

/// Overwrites the key, and returns the revisions.
async fn write(client: &Client<Channel>) -> Checked<Range<i64>> {
    let mut revisions = Vec::new();
    for _ in 0..PUTS {
        let put = accepted("a put", answer(client.kv().put(PutRequest::new(KEY, ""))).await)?;
        revisions.push(put.header.unwrap_or_default().revision);
    }
    let all = revisions[0]..revisions[0] + PUTS;
    // A lease of an earlier drill may have expired.
    if revisions.into_iter().eq(all.clone()) { Ok(all) } else { Err(Trouble::Unsuitable) }
}

async fn converse(client: &Client<Channel>, revisions: Range<i64>, dice: &mut Dice) -> Checked {
    let (requests, mut watchers) = draw_requests(&revisions, dice);
    let compacted = revisions.start + dice.below(PUTS as u64) as i64;
    let [compaction_delay, pace] = [20, 4].map(|most| dice.millis(0..=most));
    let compacting = async {
        SimRuntime::sleep(compaction_delay).await;
        let compaction = CompactionRequest { revision: compacted, physical: false };
        accepted("a compaction", answer(client.kv().compact(compaction)).await)
    };
    let listening = async {
        let paced = stream::iter(requests).then(move |request| async move {
            SimRuntime::sleep(pace).await;
            WatchRequest { request_union: Some(request) }
        });
        let mut responses = accepted("a watch", answer(client.watch().watch(paced)).await)?;
        while let Ok(response) = SimRuntime::timeout(SILENCE, next(&mut responses)).await {
            let response = response?;
            insist(receive(&mut watchers, &response, compacted, revisions.end), || {
                format!("a stream with {watchers:?} gets {response:?}")
            })?;
        }
        Ok(())
    };
    tokio::try_join!(biased; compacting, listening)?;
    let is_served = |it: &Watcher| match (it.is_cancelled, it.is_compacted) {
        (true, _) => it.is_ended,
        (false, true) => true,
        (false, false) => it.next == revisions.end && !it.awaits_progress,
    };
    require(watchers.values().all(is_served), || format!("a stream leaves {watchers:?} waiting"))
}

fn draw_requests(revisions: &Range<i64>, dice: &mut Dice) -> (Vec<RequestUnion>, Watchers) {
    let (mut requests, mut watchers) = (Vec::new(), Watchers::new());
    for id in 1..=dice.between(2..=10) as i64 {
        requests.push(match dice.weighted(&[55, 20, 25]) {
            0 => {
                let next = revisions.start + dice.below(PUTS as u64) as i64;
                watchers.insert(id, Watcher { next, ..Watcher::default() });
                let create = WatchCreateRequest::key(KEY);
                RequestUnion::CreateRequest(WatchCreateRequest {
                    watch_id: id,
                    start_revision: next,
                    ..create
                })
            }
            1 => {
                let watch_id = dice.below(id as u64) as i64;
                watchers.entry(watch_id).and_modify(|watcher| watcher.is_cancelled = true);
                RequestUnion::CancelRequest(WatchCancelRequest { watch_id })
            }
            _ => {
                watchers.values_mut().for_each(|watcher| watcher.awaits_progress = true);
                RequestUnion::ProgressRequest(WatchProgressRequest {})
            }
        });
    }
    (requests, watchers)
}

/// Records a response. Returns whether the response is allowed. `end` follows the last revision with an event.
fn receive(watchers: &mut Watchers, response: &WatchResponse, compacted: i64, end: i64) -> bool {
    if response.watch_id == WHOLE_STREAM {
        let is_open = |it: &&mut Watcher| it.is_created && !it.is_compacted && !it.is_ended;
        let mut open: Vec<&mut Watcher> = watchers.values_mut().filter(is_open).collect();
        open.iter_mut().for_each(|watcher| watcher.awaits_progress = false);
        return !open.is_empty() && open.iter().all(|watcher| watcher.next == end);
    }
    let Some(watcher) = watchers.get_mut(&response.watch_id).filter(|it| !it.is_ended) else {
        return false;
    };
    if response.created || !watcher.is_created {
        return response.created
            && !response.canceled
            && !std::mem::replace(&mut watcher.is_created, true);
    }
    if response.canceled && response.compact_revision == 0 {
        watcher.is_ended = true;
        return watcher.is_cancelled;
    }
    if std::mem::replace(&mut watcher.is_compacted, response.canceled) {
        return false;
    }
    if response.canceled {
        return response.compact_revision == compacted && watcher.next < compacted;
    }
    let first = watcher.next;
    watcher.next += response.events.len() as i64;
    let revisions = response.events.iter().flat_map(|event| &event.kv).map(|kv| kv.mod_revision);
    first < watcher.next && revisions.eq(first..watcher.next)
}

/// The deletion of many large values arrives in fragments that each fit into a message.
async fn fragments(client: &Client<Channel>, request_bytes_max: usize) -> Checked {
    let (limit, value) =
        (request_bytes_max + MESSAGE_OVERHEAD_BYTES, vec![0; request_bytes_max * 3 / 4]);
    let count = limit / value.len() + 2;
    for number in 0..count {
        let put = PutRequest::new(format!("{KEY}/{number}"), value.clone());
        accepted("a put", answer(client.kv().put(put)).await)?;
    }
    let (first, end) = (format!("{KEY}/"), format!("{KEY}0"));
    let keys = WatchCreateRequest::between(first.clone(), end.clone());
    let mut responses =
        watch(client, WatchCreateRequest { prev_kv: true, fragment: true, ..keys }).await?;
    let delete = DeleteRangeRequest::between(first, end);
    accepted("a deletion", answer(client.kv().delete_range(delete)).await)?;
    let mut received = 0;
    while received < count {
        let response = next(&mut responses).await?;
        received += response.events.len();
        let bytes = response.encoded_len();
        insist(bytes < limit && response.fragment == (received < count), || {
            format!(
                "the fragment with {received} of {count} events has {bytes} bytes, and `fragment` is {}",
                response.fragment
            )
        })?;
    }
    Ok(())
}
