//! The `fields` format: one `"Name" : value` per line.

use detcd_api::etcdserverpb::{DeleteRangeResponse, PutResponse, RangeResponse, WatchResponse};
use detcd_api::etcdserverpb::{Member, ResponseHeader, StatusResponse, TxnResponse, response_op};
use detcd_api::mvccpb::KeyValue;

use super::{Answer, Health};
use crate::duration;

/// How ids are printed: decimal, or hexadecimal with `--hex`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Ids {
    pub(crate) hex: bool,
}

impl Ids {
    pub(crate) fn member(self, id: u64) -> String {
        if self.hex { format!("{id:x}") } else { id.to_string() }
    }

    pub(crate) fn lease(self, id: i64) -> String {
        if self.hex { Self::hex_lease(id) } else { id.to_string() }
    }

    /// Formats like Go's `%016x`, which gives a negative number a sign. Clients may choose negative ids.
    pub(crate) fn hex_lease(id: i64) -> String {
        if id < 0 { format!("-{:015x}", id.unsigned_abs()) } else { format!("{id:016x}") }
    }
}

/// Formats a response; `None` if its type does not support this format.
pub(super) fn print(answer: &Answer, ids: Ids) -> Option<Vec<u8>> {
    let mut page = Page { lines: Vec::new(), ids };
    match answer {
        Answer::Put(put) => page.put(put),
        Answer::Range(range) => page.range(range),
        Answer::Del(del) => page.del(del),
        Answer::Txn(txn) => page.txn(txn),
        Answer::Watch(watch) => page.watch(watch),
        Answer::Members(list) => {
            page.header(&list.header);
            let members = list.members.iter();
            page.lines.extend(members.flat_map(|member| member_fields(member, ids)));
        }
        Answer::Status(all) => {
            all.iter().for_each(|(endpoint, status)| page.status(endpoint, status));
        }
        Answer::Health(all) => page.lines.extend(all.iter().flat_map(health)),
        Answer::Values(_) | Answer::Report(_) => return None,
    }
    Some((page.lines.join("\n") + "\n").into_bytes())
}

pub(crate) fn header_fields(header: &Option<ResponseHeader>, ids: Ids) -> Vec<String> {
    let Some(header) = header else { return Vec::new() };
    let mut lines = vec![
        format!("\"ClusterID\" : {}", ids.member(header.cluster_id)),
        format!("\"MemberID\" : {}", ids.member(header.member_id)),
    ];
    if header.revision > 0 {
        lines.push(format!("\"Revision\" : {}", header.revision));
    }
    lines.push(format!("\"RaftTerm\" : {}", header.raft_term));
    lines
}

pub(crate) fn member_fields(member: &Member, ids: Ids) -> Vec<String> {
    let mut lines = vec![
        format!("\"ID\" : {}", ids.member(member.id)),
        format!("\"Name\" : {}", quoted(member.name.as_bytes())),
    ];
    let urls = |name: &'static str, urls: &[String]| {
        let line = |url: &String| format!("\"{name}\" : {}", quoted(url.as_bytes()));
        urls.iter().map(line).collect::<Vec<_>>()
    };
    lines.extend(urls("PeerURL", &member.peer_ur_ls));
    lines.extend(urls("ClientURL", &member.client_ur_ls));
    lines.extend([format!("\"IsLearner\" : {}", member.is_learner), String::new()]);
    lines
}

fn health(health: &Health) -> [String; 5] {
    let Health { endpoint, took, error } = health;
    [
        format!("\"Endpoint\" : {}", quoted(endpoint.as_bytes())),
        format!("\"Health\" : {}", error.is_none()),
        format!("\"Took\" : {}", duration::text(*took)),
        // etcdctl prints no quotes here.
        format!("\"Error\" : {}", error.as_deref().unwrap_or_default()),
        String::new(),
    ]
}

struct Page {
    lines: Vec<String>,
    ids: Ids,
}

impl Page {
    fn header(&mut self, header: &Option<ResponseHeader>) {
        self.lines.extend(header_fields(header, self.ids));
    }

    fn key_value(&mut self, prefix: &str, kv: &KeyValue) {
        self.lines.extend([
            format!("\"{prefix}Key\" : {}", quoted(&kv.key)),
            format!("\"{prefix}CreateRevision\" : {}", kv.create_revision),
            format!("\"{prefix}ModRevision\" : {}", kv.mod_revision),
            format!("\"{prefix}Version\" : {}", kv.version),
            format!("\"{prefix}Value\" : {}", quoted(&kv.value)),
            format!("\"{prefix}Lease\" : {}", self.ids.lease(kv.lease)),
        ]);
    }

    fn put(&mut self, put: &PutResponse) {
        self.header(&put.header);
        put.prev_kv.iter().for_each(|kv| self.key_value("Prev", kv));
    }

    fn range(&mut self, range: &RangeResponse) {
        self.header(&range.header);
        range.kvs.iter().for_each(|kv| self.key_value("", kv));
        self.lines.push(format!("\"More\" : {}", range.more));
        self.lines.push(format!("\"Count\" : {}", range.count));
    }

    fn del(&mut self, del: &DeleteRangeResponse) {
        self.header(&del.header);
        self.lines.push(format!("\"Deleted\" : {}", del.deleted));
        del.prev_kvs.iter().for_each(|kv| self.key_value("Prev", kv));
    }

    fn txn(&mut self, txn: &TxnResponse) {
        self.header(&txn.header);
        self.lines.push(format!("\"Succeeded\" : {}", txn.succeeded));
        for response in txn.responses.iter().filter_map(|op| op.response.as_ref()) {
            match response {
                response_op::Response::ResponsePut(put) => self.put(put),
                response_op::Response::ResponseRange(range) => self.range(range),
                response_op::Response::ResponseDeleteRange(del) => self.del(del),
                response_op::Response::ResponseTxn(txn) => self.txn(txn),
            }
        }
    }

    fn watch(&mut self, watch: &WatchResponse) {
        self.header(&watch.header);
        for event in &watch.events {
            self.lines.push(format!("\"Type\" : {}", event.r#type().as_str_name()));
            event.prev_kv.iter().for_each(|kv| self.key_value("Prev", kv));
            event.kv.iter().for_each(|kv| self.key_value("", kv));
        }
    }

    fn status(&mut self, endpoint: &str, status: &StatusResponse) {
        self.header(&status.header);
        let downgrade = status.downgrade_info.clone().unwrap_or_default();
        self.lines.extend([
            format!("\"Version\" : {}", quoted(status.version.as_bytes())),
            format!("\"StorageVersion\" : {}", quoted(status.storage_version.as_bytes())),
            format!("\"DBSize\" : {}", status.db_size),
            format!("\"DBSizeInUse\" : {}", status.db_size_in_use),
            format!("\"DBSizeQuota\" : {}", status.db_size_quota),
            format!("\"Leader\" : {}", status.leader),
            format!("\"IsLearner\" : {}", status.is_learner),
            format!("\"RaftIndex\" : {}", status.raft_index),
            format!("\"RaftTerm\" : {}", status.raft_term),
            format!("\"RaftAppliedIndex\" : {}", status.raft_applied_index),
            format!("\"Errors\" : [{}]", status.errors.join(" ")),
            format!("\"Endpoint\" : {}", quoted(endpoint.as_bytes())),
            format!("\"DowngradeTargetVersion\" : {}", quoted(downgrade.target_version.as_bytes())),
            format!("\"DowngradeEnabled\" : {}", downgrade.enabled),
            String::new(),
        ]);
    }
}

/// Text in double quotes with escapes for unprintable characters.
pub(crate) fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from("\"");
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '"' | '\\' => text.extend(['\\', letter]),
                '\n' => text += "\\n",
                '\t' => text += "\\t",
                '\r' => text += "\\r",
                control if control.is_ascii_control() => {
                    text += &format!("\\x{:02x}", control as u32)
                }
                other => text.push(other),
            }
        }
        chunk.invalid().iter().for_each(|byte| text += &format!("\\x{byte:02x}"));
    }
    text + "\""
}
