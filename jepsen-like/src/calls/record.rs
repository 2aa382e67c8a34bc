//! Adds the calls for keys and leases to the history, so that its checkers and its page know every write.

use detcd_api::etcdserverpb as rpc;
use prost::Message;

use crate::history::{LeaseRequest, Request, Response};
use crate::workload::{convert, requests};

/// `None` if a history cannot hold the request. Such a request changes no key and no lease.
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
