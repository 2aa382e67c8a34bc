//! The requests and replies of clients, reduced to the parts that faults and checks need.

use std::fmt::{self, Display, Formatter};

use bytes::Bytes;
use detcd_api::etcdserverpb::request_op::Request as Operation;
use detcd_api::etcdserverpb::response_op::Response;
use detcd_api::etcdserverpb::{
    DeleteRangeRequest, DeleteRangeResponse, LeaseGrantResponse, LeaseRevokeRequest,
    LeaseRevokeResponse, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
};
use detcd_api::v3electionpb::ResignRequest;
use detcd_api::v3lockpb::{LockRequest, UnlockRequest};

use crate::frames::{Item, decode};
use crate::key_range::{KeyRange, shown};

#[derive(Debug, Clone)]
pub(crate) enum Call {
    /// A range, put or delete outside a transaction.
    Single(Operation),
    Txn(TxnRequest),
    Login,
    Grant,
    Revoke(i64),
    KeepAlive(i64),
    Watch(KeyRange),
    /// `Lock` or `Campaign`, with the key that the member will create.
    Lock {
        key: Bytes,
        lease: i64,
    },
    /// `Unlock` or `Resign`.
    Unlock(Bytes),
    Other(String),
}

#[derive(Debug, Default)]
pub(crate) struct Reply {
    pub(crate) revision: i64,
    /// The ranges, puts and deletes of the branches that were taken.
    pub(crate) executed: Vec<Operation>,
    pub(crate) granted: Option<LeaseGrantResponse>,
    /// The number of keys that a delete outside a transaction has removed.
    pub(crate) deleted: Option<i64>,
}

impl Call {
    pub(crate) fn decode(method: &str, item: &Item) -> Option<Self> {
        Some(match method {
            "Range" | "RangeStream" => Self::Single(Operation::RequestRange(decode(item)?)),
            "Put" => Self::Single(Operation::RequestPut(decode(item)?)),
            "DeleteRange" => Self::Single(Operation::RequestDeleteRange(decode(item)?)),
            "Txn" => Self::Txn(decode(item)?),
            "Authenticate" => Self::Login,
            "LeaseGrant" => Self::Grant,
            "LeaseRevoke" => Self::Revoke(decode::<LeaseRevokeRequest>(item)?.id),
            // `CampaignRequest` begins with the fields of `LockRequest`.
            "Lock" | "Campaign" => {
                let LockRequest { name, lease } = decode(item)?;
                let key = [&name[..], format!("/{lease:x}").as_bytes()].concat().into();
                Self::Lock { key, lease }
            }
            "Unlock" => Self::Unlock(decode::<UnlockRequest>(item)?.key),
            "Resign" => Self::Unlock(decode::<ResignRequest>(item)?.leader?.key),
            _ => return None,
        })
    }

    pub(crate) fn decode_reply(&self, item: &Item) -> Option<Reply> {
        // Every response has its header in field 1, and this message has no other field.
        let revision = decode::<LeaseRevokeResponse>(item)?.header?.revision;
        let mut reply = Reply { revision, ..Reply::default() };
        if let Self::Single(Operation::RequestDeleteRange(_)) = self {
            reply.deleted = decode::<DeleteRangeResponse>(item).map(|it| it.deleted);
        }
        match self {
            Self::Single(operation) => reply.executed.push(operation.clone()),
            Self::Txn(txn) => collect_executed(txn, &decode(item)?, &mut reply.executed),
            Self::Grant => reply.granted = decode(item),
            _ => {}
        }
        Some(reply)
    }

    /// The operations of all branches, including nested transactions.
    pub(crate) fn operations(&self) -> Vec<&Operation> {
        let mut all = match self {
            Self::Single(operation) => vec![operation],
            Self::Txn(txn) => branches(txn).collect(),
            _ => Vec::new(),
        };
        let mut next = 0;
        while let Some(&operation) = all.get(next) {
            if let Operation::RequestTxn(nested) = operation {
                all.extend(branches(nested));
            }
            next += 1;
        }
        all
    }

    pub(crate) fn puts(&self) -> impl Iterator<Item = &PutRequest> {
        self.operations().into_iter().filter_map(as_put)
    }

    pub(crate) fn deletes(&self) -> impl Iterator<Item = KeyRange> {
        let is_delete = |it: &&Operation| matches!(it, Operation::RequestDeleteRange(_));
        self.operations().into_iter().filter(is_delete).filter_map(range_of)
    }

    pub(crate) fn ranges(&self) -> Vec<KeyRange> {
        match self {
            Self::Watch(range) => vec![range.clone()],
            Self::Lock { key, .. } | Self::Unlock(key) => vec![KeyRange::new(key, b"")],
            _ => self.operations().into_iter().filter_map(range_of).collect(),
        }
    }

    pub(crate) fn has_comparison(&self) -> bool {
        let compares =
            |it: &Operation| matches!(it, Operation::RequestTxn(txn) if !txn.compare.is_empty());
        matches!(self, Self::Txn(txn) if !txn.compare.is_empty())
            || self.operations().into_iter().any(compares)
    }

    /// Whether the call goes through the Raft log.
    pub(crate) fn is_write(&self) -> bool {
        matches!(
            self,
            Self::Login | Self::Grant | Self::Revoke(_) | Self::Lock { .. } | Self::Unlock(_)
        ) || self.puts().next().is_some()
            || self.deletes().next().is_some()
    }

    pub(crate) fn is_read(&self) -> bool {
        matches!(self, Self::Single(_) | Self::Txn(_)) && !self.is_write()
    }

    pub(crate) fn is_serializable(&self) -> bool {
        let is_local =
            |it: &Operation| matches!(it, Operation::RequestRange(it) if it.serializable);
        self.is_read() && self.operations().into_iter().all(is_local)
    }
}

impl Display for Call {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let verb = match self {
            Self::Single(Operation::RequestRange(_)) => "get",
            Self::Single(Operation::RequestPut(_)) => "put",
            Self::Single(Operation::RequestDeleteRange(_)) => "delete",
            Self::Single(Operation::RequestTxn(_)) | Self::Txn(_) => "txn",
            Self::Login => "login",
            Self::Grant => "grant",
            Self::Watch(_) => "watch",
            Self::Lock { .. } => "lock",
            Self::Unlock(_) => "unlock",
            Self::Revoke(lease) => return write!(out, "revoke {lease:x}"),
            Self::KeepAlive(lease) => return write!(out, "keep-alive {lease:x}"),
            Self::Other(method) => return out.write_str(&shown(method.as_bytes())),
        };
        out.write_str(verb)?;
        self.ranges().first().map_or(Ok(()), |range| write!(out, " {range}"))
    }
}

pub(crate) fn as_put(operation: &Operation) -> Option<&PutRequest> {
    match operation {
        Operation::RequestPut(put) => Some(put),
        _ => None,
    }
}

pub(crate) fn range_of(operation: &Operation) -> Option<KeyRange> {
    match operation {
        Operation::RequestRange(RangeRequest { key, range_end, .. })
        | Operation::RequestDeleteRange(DeleteRangeRequest { key, range_end, .. }) => {
            Some(KeyRange::new(key, range_end))
        }
        Operation::RequestPut(put) => Some(KeyRange::new(&put.key, b"")),
        Operation::RequestTxn(_) => None,
    }
}

fn branches(txn: &TxnRequest) -> impl Iterator<Item = &Operation> {
    txn.success.iter().chain(&txn.failure).filter_map(|it| it.request.as_ref())
}

fn collect_executed(txn: &TxnRequest, response: &TxnResponse, executed: &mut Vec<Operation>) {
    let branch = if response.succeeded { &txn.success } else { &txn.failure };
    for (RequestOp { request }, answer) in branch.iter().zip(&response.responses) {
        match (request, &answer.response) {
            (Some(Operation::RequestTxn(txn)), Some(Response::ResponseTxn(response))) => {
                collect_executed(txn, response, executed);
            }
            (operation, _) => executed.extend(operation.clone()),
        }
    }
}
