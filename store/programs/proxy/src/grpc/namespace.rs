//! Adds a prefix to the keys in requests, and removes it from the keys in responses.

use bytes::Bytes;
use detcd_api::etcdserverpb::{self as pb, request_op, response_op};
use detcd_api::mvccpb::KeyValue;
use detcd_api::{v3electionpb as election, v3lockpb as lock};
use prost::Message;
use tonic::Status;

use super::codec::{decode, encode};
use super::methods::Method;

#[derive(Clone)]
pub(super) struct Namespace(Bytes);

fn edit<T: Message + Default>(
    message: Bytes,
    change: impl FnOnce(&mut T),
) -> Result<Bytes, Status> {
    let mut message = decode(message)?;
    change(&mut message);
    Ok(encode(&message))
}

impl Namespace {
    pub(super) fn new(prefix: &str) -> Self {
        Self(prefix.to_owned().into())
    }

    pub(super) fn request(&self, method: Method, message: Bytes) -> Result<Bytes, Status> {
        if self.0.is_empty() {
            return Ok(message);
        }
        match method.descriptor.name() {
            "Range" | "RangeStream" => edit::<pb::RangeRequest>(message, |range| {
                self.add_to_range(&mut range.key, &mut range.range_end)
            }),
            "Put" => edit::<pb::PutRequest>(message, |put| self.add_to_key(&mut put.key)),
            "DeleteRange" => edit::<pb::DeleteRangeRequest>(message, |delete| {
                self.add_to_range(&mut delete.key, &mut delete.range_end)
            }),
            "Txn" => edit(message, |txn| self.add_to_txn(txn)),
            "Lock" => edit::<lock::LockRequest>(message, |lock| self.add(&mut lock.name)),
            "Unlock" => {
                edit::<lock::UnlockRequest>(message, |unlock| self.add_to_key(&mut unlock.key))
            }
            "Campaign" => {
                edit::<election::CampaignRequest>(message, |asked| self.add(&mut asked.name))
            }
            "Leader" | "Observe" => {
                edit::<election::LeaderRequest>(message, |asked| self.add(&mut asked.name))
            }
            "Proclaim" => edit::<election::ProclaimRequest>(message, |asked| {
                self.in_leader(&mut asked.leader, Self::add)
            }),
            "Resign" => edit::<election::ResignRequest>(message, |asked| {
                self.in_leader(&mut asked.leader, Self::add)
            }),
            _ => Ok(message),
        }
    }

    pub(super) fn response(&self, method: Method, message: Bytes) -> Result<Bytes, Status> {
        if self.0.is_empty() {
            return Ok(message);
        }
        match method.descriptor.name() {
            "Range" => edit::<pb::RangeResponse>(message, |range| self.strip_all(&mut range.kvs)),
            "RangeStream" => edit::<pb::RangeStreamResponse>(message, |part| {
                self.strip_all(part.range_response.iter_mut().flat_map(|range| &mut range.kvs))
            }),
            "Put" => edit::<pb::PutResponse>(message, |put| self.strip_all(&mut put.prev_kv)),
            "DeleteRange" => edit::<pb::DeleteRangeResponse>(message, |delete| {
                self.strip_all(&mut delete.prev_kvs)
            }),
            "Txn" => edit(message, |txn| self.strip_txn(txn)),
            "LeaseTimeToLive" => edit::<pb::LeaseTimeToLiveResponse>(message, |lease| {
                lease.keys.retain(|key| key.starts_with(&self.0));
                lease.keys.iter_mut().for_each(|key| self.strip(key));
            }),
            "Lock" => edit::<lock::LockResponse>(message, |held| self.strip(&mut held.key)),
            "Campaign" => edit::<election::CampaignResponse>(message, |won| {
                self.in_leader(&mut won.leader, Self::strip)
            }),
            "Leader" | "Observe" => {
                edit::<election::LeaderResponse>(message, |leader| self.strip_all(&mut leader.kv))
            }
            _ => Ok(message),
        }
    }

    pub(super) fn watch_request(&self, create: &mut pb::WatchCreateRequest) {
        // In a watch, the empty key means the smallest key.
        if create.key.is_empty() {
            create.key = Bytes::from_static(&[0]);
        }
        self.add_to_range(&mut create.key, &mut create.range_end);
    }

    pub(super) fn watch_response(&self, response: &mut pb::WatchResponse) {
        for event in &mut response.events {
            self.strip_all(event.kv.iter_mut().chain(&mut event.prev_kv));
        }
    }

    fn add(&self, key: &mut Bytes) {
        *key = [&self.0[..], key].concat().into();
    }

    /// Adds the prefix to a key. An empty key stays empty, so that the member still rejects the request.
    fn add_to_key(&self, key: &mut Bytes) {
        if !key.is_empty() {
            self.add(key);
        }
    }

    fn add_to_range(&self, key: &mut Bytes, end: &mut Bytes) {
        if key.is_empty() || end.is_empty() {
            return self.add_to_key(key);
        }
        self.add(key);
        match (&end[..], self.0.split_last()) {
            // Clamp an open-ended range to the namespace. `last + 1` cannot overflow: UTF-8 has no 0xff byte.
            ([0], Some((last, rest))) => *end = [rest, &[last + 1]].concat().into(),
            _ => self.add(end),
        }
    }

    fn add_to_txn(&self, txn: &mut pb::TxnRequest) {
        use request_op::Request;
        for compare in &mut txn.compare {
            self.add_to_range(&mut compare.key, &mut compare.range_end);
        }
        for op in txn.success.iter_mut().chain(&mut txn.failure).flat_map(|op| &mut op.request) {
            match op {
                Request::RequestRange(pb::RangeRequest { key, range_end, .. })
                | Request::RequestDeleteRange(pb::DeleteRangeRequest { key, range_end, .. }) => {
                    self.add_to_range(key, range_end)
                }
                Request::RequestPut(put) => self.add_to_key(&mut put.key),
                Request::RequestTxn(txn) => self.add_to_txn(txn),
            }
        }
    }

    fn in_leader(&self, leader: &mut Option<election::LeaderKey>, change: fn(&Self, &mut Bytes)) {
        if let Some(leader) = leader {
            change(self, &mut leader.name);
            change(self, &mut leader.key);
        }
    }

    fn strip(&self, key: &mut Bytes) {
        if key.starts_with(&self.0) {
            *key = key.slice(self.0.len()..);
        }
    }

    fn strip_all<'a>(&self, kvs: impl IntoIterator<Item = &'a mut KeyValue>) {
        kvs.into_iter().for_each(|kv| self.strip(&mut kv.key));
    }

    fn strip_txn(&self, txn: &mut pb::TxnResponse) {
        use response_op::Response;
        for op in txn.responses.iter_mut().flat_map(|op| &mut op.response) {
            match op {
                Response::ResponseRange(range) => self.strip_all(&mut range.kvs),
                Response::ResponsePut(put) => self.strip_all(&mut put.prev_kv),
                Response::ResponseDeleteRange(delete) => self.strip_all(&mut delete.prev_kvs),
                Response::ResponseTxn(txn) => self.strip_txn(txn),
            }
        }
    }
}
