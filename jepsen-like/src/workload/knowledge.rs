//! Remembers the keys, revisions and leases that clients have seen, so that new requests can refer
//! to existing data.

use std::collections::BTreeMap;

use crate::history::{Blob, KeyValue, LeaseId, LeaseResponse, Response, ResponseOp};

/// Number of remembered leases.
const LEASES_MAX: usize = 16;

/// The newest data that any client has seen.
#[derive(Debug, Clone, Default)]
pub struct Knowledge {
    /// The highest revision in any response.
    pub revision: i64,
    /// The highest revision that was compacted on request.
    pub compacted: i64,
    /// The last revision that the watch of all keys has received. `None` if the workload has no such watch.
    pub watched: Option<i64>,
    /// The last known state of each key.
    pub keys: BTreeMap<Blob, KeyValue>,
    /// The latest granted leases.
    pub leases: Vec<LeaseId>,
}

impl Knowledge {
    pub fn learn(&mut self, response: &Response) {
        self.revision = self.revision.max(response.header().revision);
        match response {
            Response::Range(range) => range.kvs.iter().for_each(|kv| self.learn_key(kv)),
            Response::Txn(txn) => txn.responses.iter().for_each(|part| self.learn_part(part)),
            Response::Lease(LeaseResponse::Grant { id, .. }) => {
                if self.leases.len() == LEASES_MAX {
                    self.leases.remove(0);
                }
                self.leases.push(*id);
            }
            Response::Put(_)
            | Response::DeleteRange(_)
            | Response::Compact(_)
            | Response::Lease(_)
            | Response::Lock(_) => {}
        }
    }

    fn learn_part(&mut self, part: &ResponseOp) {
        match part {
            ResponseOp::Range(range) => range.kvs.iter().for_each(|kv| self.learn_key(kv)),
            ResponseOp::Txn(txn) => txn.responses.iter().for_each(|part| self.learn_part(part)),
            ResponseOp::Put(_) | ResponseOp::DeleteRange(_) => {}
        }
    }

    fn learn_key(&mut self, kv: &KeyValue) {
        let known = self.keys.get(&kv.key).map_or(0, |known| known.mod_revision);
        // Skip results of keys-only reads, because generated transactions need the value for their comparisons.
        if kv.mod_revision > known && !kv.value.is_empty() {
            self.keys.insert(kv.key.clone(), kv.clone());
        }
    }
}
