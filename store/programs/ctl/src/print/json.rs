//! The `json` format, as Go's encoder writes it: one line, exact numbers, bytes as base64, no empty fields,
//! and the field names of etcd's types.

use detcd_api::etcdserverpb::{self as rpc, ResponseHeader, response_op};
use detcd_api::mvccpb::{Event, KeyValue};
use serde::Serialize;

use super::{Answer, Health, encode_base64};
use crate::duration;

/// The text of a JSON value.
pub(crate) struct Json(String);

impl Json {
    pub(super) fn line(self) -> String {
        self.0 + "\n"
    }

    pub(crate) fn list(items: impl IntoIterator<Item = Object>) -> Self {
        let mut text = String::from("[");
        for (at, item) in items.into_iter().enumerate() {
            text.extend([if at == 0 { "{" } else { ",{" }, &item.0, "}"]);
        }
        Self(text + "]")
    }

    pub(crate) fn or_null(object: Option<Object>) -> Self {
        object.map_or_else(|| Self("null".to_owned()), Self::from)
    }
}

impl<T: Serialize> From<T> for Json {
    fn from(value: T) -> Self {
        Self(serde_json::to_string(&value).expect("the printed types contain no maps"))
    }
}

impl From<Object> for Json {
    fn from(object: Object) -> Self {
        Self(["{", &object.0, "}"].concat())
    }
}

/// The fields of a JSON object in the order of their addition. `serde_json::Map` would sort them.
#[derive(Default)]
pub(crate) struct Object(String);

pub(crate) fn object() -> Object {
    Object::default()
}

impl Object {
    pub(crate) fn with(mut self, name: &'static str, value: impl Into<Json>) -> Self {
        let comma = if self.0.is_empty() { "" } else { "," };
        self.0.extend([comma, "\"", name, "\":", &value.into().0]);
        self
    }

    /// Adds the field unless Go's `omitempty` would omit it.
    pub(crate) fn optional(self, name: &'static str, value: impl Into<Json>) -> Self {
        let value = value.into();
        match value.0.as_str() {
            "null" | "false" | "0" | "\"\"" | "[]" => self,
            _ => self.with(name, value),
        }
    }
}

/// Formats a response as JSON. `hex` affects only the ids in the output of `member` commands.
pub(super) fn print(answer: &Answer, hex: bool) -> Vec<u8> {
    let json = match answer {
        Answer::Put(answer) => put(answer).into(),
        Answer::Range(answer) | Answer::Values(answer) => range(answer).into(),
        Answer::Del(answer) => del(answer).into(),
        Answer::Txn(answer) => txn(answer).into(),
        Answer::Watch(answer) => watch(answer).into(),
        Answer::Members(list) => object()
            .optional("header", header_with_ids(&list.header, hex))
            .with("members", members(&list.members, hex))
            .into(),
        // `Style::print` handles reports before it calls this function.
        Answer::Report(_) => return Vec::new(),
        Answer::Health(all) => Json::list(all.iter().map(health)),
        Answer::Status(all) => Json::list(all.iter().map(|(endpoint, answer)| {
            object().with("Endpoint", endpoint).with("Status", status(answer))
        })),
    };
    json.line().into_bytes()
}

/// The id of a member or a cluster.
fn id(id: u64, hex: bool) -> Json {
    if hex { format!("{id:x}").into() } else { id.into() }
}

pub(crate) fn header(header: &Option<ResponseHeader>) -> Json {
    header_with_ids(header, false)
}

/// With `hex`, the cluster and member ids are hexadecimal, as in `member` commands with `--hex`.
pub(crate) fn header_with_ids(header: &Option<ResponseHeader>, hex: bool) -> Json {
    Json::or_null(header.map(|header| header_object(header, hex)))
}

/// Begins a response whose Go type embeds the header, so that the header's fields are its own.
pub(crate) fn embedded_header(header: &Option<ResponseHeader>) -> Object {
    header_object(header.unwrap_or_default(), false)
}

fn header_object(header: ResponseHeader, hex: bool) -> Object {
    object()
        .optional("cluster_id", id(header.cluster_id, hex))
        .optional("member_id", id(header.member_id, hex))
        .optional("revision", header.revision)
        .optional("raft_term", header.raft_term)
}

fn key_value(kv: &KeyValue) -> Object {
    object()
        .optional("key", encode_base64(&kv.key))
        .optional("create_revision", kv.create_revision)
        .optional("mod_revision", kv.mod_revision)
        .optional("version", kv.version)
        .optional("value", encode_base64(&kv.value))
        .optional("lease", kv.lease)
}

fn put(put: &rpc::PutResponse) -> Object {
    object()
        .optional("header", header(&put.header))
        .optional("prev_kv", Json::or_null(put.prev_kv.as_ref().map(key_value)))
}

fn range(range: &rpc::RangeResponse) -> Object {
    object()
        .optional("header", header(&range.header))
        .optional("kvs", Json::list(range.kvs.iter().map(key_value)))
        .optional("more", range.more)
        .optional("count", range.count)
}

fn del(del: &rpc::DeleteRangeResponse) -> Object {
    object()
        .optional("header", header(&del.header))
        .optional("deleted", del.deleted)
        .optional("prev_kvs", Json::list(del.prev_kvs.iter().map(key_value)))
}

fn txn(txn: &rpc::TxnResponse) -> Object {
    let op = |op: &rpc::ResponseOp| {
        object().with("Response", Json::or_null(op.response.as_ref().map(response)))
    };
    object()
        .optional("header", header(&txn.header))
        .optional("succeeded", txn.succeeded)
        .optional("responses", Json::list(txn.responses.iter().map(op)))
}

fn response(response: &response_op::Response) -> Object {
    let (name, body) = match response {
        response_op::Response::ResponseRange(it) => ("response_range", range(it)),
        response_op::Response::ResponsePut(it) => ("response_put", put(it)),
        response_op::Response::ResponseDeleteRange(it) => ("response_delete_range", del(it)),
        response_op::Response::ResponseTxn(it) => ("response_txn", txn(it)),
    };
    object().with(name, body)
}

fn watch(watch: &rpc::WatchResponse) -> Object {
    object()
        .with("Header", header(&watch.header))
        .with("Events", Json::list(watch.events.iter().map(event)))
        .with("CompactRevision", watch.compact_revision)
        .with("Canceled", watch.canceled)
        .with("Created", watch.created)
}

fn event(event: &Event) -> Object {
    object()
        .optional("type", event.r#type)
        .optional("kv", Json::or_null(event.kv.as_ref().map(key_value)))
        .optional("prev_kv", Json::or_null(event.prev_kv.as_ref().map(key_value)))
}

pub(crate) fn members(members: &[rpc::Member], hex: bool) -> Json {
    Json::list(members.iter().map(|it| member(it, hex)))
}

pub(crate) fn member(member: &rpc::Member, hex: bool) -> Object {
    object()
        .with("ID", id(member.id, hex))
        .optional("name", &member.name)
        .optional("peerURLs", &member.peer_ur_ls)
        .optional("clientURLs", &member.client_ur_ls)
        .optional("isLearner", member.is_learner)
}

fn health(Health { endpoint, took, error }: &Health) -> Object {
    let health = object()
        .with("endpoint", endpoint)
        .with("health", error.is_none())
        .with("took", duration::text(*took));
    if error.is_some() { health.with("error", error) } else { health }
}

fn status(status: &rpc::StatusResponse) -> Object {
    let downgrade = status.downgrade_info.as_ref().map(|info| {
        object().optional("enabled", info.enabled).optional("targetVersion", &info.target_version)
    });
    object()
        .optional("header", header(&status.header))
        .optional("version", &status.version)
        .optional("dbSize", status.db_size)
        .optional("leader", status.leader)
        .optional("raftIndex", status.raft_index)
        .optional("raftTerm", status.raft_term)
        .optional("raftAppliedIndex", status.raft_applied_index)
        .optional("errors", &status.errors)
        .optional("dbSizeInUse", status.db_size_in_use)
        .optional("isLearner", status.is_learner)
        .optional("storageVersion", &status.storage_version)
        .optional("dbSizeQuota", status.db_size_quota)
        .optional("downgradeInfo", Json::or_null(downgrade))
}
