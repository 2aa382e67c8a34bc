//! Adds the calls for keys and leases to the history, so that its checkers and its page know every write.

use detcd_api::etcdserverpb as rpc;
use detcd_api::v3electionpb::{CampaignRequest, LeaderKey, ProclaimRequest};
use detcd_api::v3lockpb::UnlockRequest;
use prost::Message;

use crate::history::{
    Blob, DeleteRangeRequest, LeaseRequest, PutRequest, Request, RequestOp, Response, TxnRequest,
    lock_key,
};
use crate::workload::{convert, requests};

/// `None` if a history cannot hold the request. Such a request changes no lease, and only the keys of its
/// [`lock_writes`].
pub(super) fn request(method: &str, message: &[u8]) -> Option<Request> {
    Some(match method {
        "Put" => Request::Put(requests::put(&decode(message))),
        "DeleteRange" => Request::DeleteRange(requests::delete_range(&decode(message))),
        "Txn" => Request::Txn(requests::txn(&decode(message))?),
        "Compact" => Request::Compact(requests::compact(&decode(message))),
        "LeaseGrant" => {
            let rpc::LeaseGrantRequest { id, ttl } = decode(message);
            Request::Lease(LeaseRequest::Grant { id, ttl })
        }
        "LeaseRevoke" => {
            let rpc::LeaseRevokeRequest { id } = decode(message);
            Request::Lease(LeaseRequest::Revoke { id })
        }
        "LeaseKeepAlive" => {
            let rpc::LeaseKeepAliveRequest { id } = decode(message);
            Request::Lease(LeaseRequest::KeepAlive { id })
        }
        "LeaseTimeToLive" => {
            let rpc::LeaseTimeToLiveRequest { id, keys } = decode(message);
            Request::Lease(LeaseRequest::TimeToLive { id, keys })
        }
        _ => return None,
    })
}

/// The write that a call of the lock or election service may make, and the one that reverses it if the call fails.
/// They lack their comparisons, because the member chooses some of those.
pub(super) fn lock_writes(method: &str, message: &[u8]) -> Option<(Request, Option<Request>)> {
    let txn = |op| Request::Txn(TxnRequest { success: vec![op], ..TxnRequest::default() });
    let put = |key, value: &[u8], lease| {
        txn(RequestOp::Put(PutRequest { key, value: value.into(), lease, ..Default::default() }))
    };
    let delete = |key: &[u8]| DeleteRangeRequest { key: key.into(), ..Default::default() };
    let unlock = |key: &[u8]| Request::DeleteRange(delete(key));
    let resign = |key: &[u8]| txn(RequestOp::DeleteRange(delete(key)));
    // `LockRequest` has the same field numbers as `CampaignRequest`, and `ResignRequest` as `ProclaimRequest`.
    Some(match method {
        "Lock" | "Campaign" => {
            let CampaignRequest { name, lease, value } = decode(message);
            let key = lock_key(&name[..].into(), lease);
            let leave =
                if method == "Lock" { unlock(key.as_bytes()) } else { resign(key.as_bytes()) };
            (put(key, &value, lease), Some(leave))
        }
        "Proclaim" => {
            let ProclaimRequest { leader, value } = decode(message);
            let LeaderKey { key, lease, .. } = leader?;
            (put(Blob::from(&key[..]), &value, lease), None)
        }
        "Resign" => (resign(&decode::<ProclaimRequest>(message).leader?.key), None),
        "Unlock" => (unlock(&decode::<UnlockRequest>(message).key), None),
        _ => return None,
    })
}

/// Needs a method for which [`request`] gives a request.
pub(super) fn response(method: &str, message: &[u8]) -> Response {
    match method {
        "Put" => Response::Put(convert::put_response(decode(message))),
        "DeleteRange" => Response::DeleteRange(convert::delete_range_response(decode(message))),
        "Txn" => Response::Txn(convert::txn_response(decode(message))),
        "Compact" => Response::Compact(convert::compact_response(&decode(message))),
        "LeaseGrant" => Response::Lease(convert::grant_response(&decode(message))),
        "LeaseRevoke" => Response::Lease(convert::revoke_response(&decode(message))),
        "LeaseTimeToLive" => Response::Lease(convert::time_to_live_response(&decode(message))),
        _ => Response::Lease(convert::keep_alive_response(&decode(message))),
    }
}

/// The checker of calls reports an invalid response.
pub(super) fn decode<T: Message + Default>(message: &[u8]) -> T {
    T::decode(message).unwrap_or_default()
}
