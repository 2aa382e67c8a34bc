//! Records the calls of the key-value and lease services as operations.

use std::collections::VecDeque;

use detcd_client::api::etcdserverpb as rpc;
use jepsen_like::history::{
    Info, InfoKind, LeaseRequest, OpId, Refusal, RefusalKind, Request, Response,
};
use jepsen_like::workload::{End, Recorder, convert, end_of, requests};
use prost::Message;
use tonic::Status;

use super::Ends;
use super::messages::Observer;

const KEEP_ALIVE: &str = "Lease/LeaseKeepAlive";

/// The operations of one call. Only a keep-alive stream has several, and the member answers them in order.
pub(super) struct Operations {
    recorder: Recorder,
    ends: Ends,
    /// Such as `KV/Put`.
    method: String,
    unanswered: VecDeque<OpId>,
}

impl Operations {
    /// `None` if histories have no operation for the method at `path`.
    pub(super) fn new(path: &str, recorder: Recorder, ends: Ends) -> Option<Self> {
        let method = path.strip_prefix("/etcdserverpb.")?;
        // An empty message is a valid encoding of every request.
        request(method, &[])?;
        Some(Self { recorder, ends, method: method.to_owned(), unanswered: VecDeque::new() })
    }
}

impl Observer for Operations {
    fn sent(&mut self, message: &[u8]) {
        let Some(request) = request(&self.method, message) else { return };
        let op = self.recorder.new_op();
        self.recorder.invoke(op, self.ends.client, self.ends.member, &request);
        self.unanswered.push_back(op);
    }

    fn received(&mut self, message: &[u8]) {
        if let Some((op, response)) =
            self.unanswered.pop_front().zip(response(&self.method, message))
        {
            self.recorder.ok(op, response);
        }
    }

    fn failed(&mut self, status: &Status) {
        for op in self.unanswered.drain(..) {
            match end_of(status) {
                End::Info(info) => self.recorder.info(op, info),
                // The error of a stream does not show which request caused it.
                End::Fail(Refusal { text, .. }) if self.method == KEEP_ALIVE => {
                    self.recorder.info(op, Info { kind: InfoKind::Unknown, text });
                }
                // A history cannot represent some invalid fields, such as an unknown sort order. The checker would
                // then see a valid request and call the refusal wrong.
                End::Fail(Refusal { kind: RefusalKind::Invalid, text }) => {
                    self.recorder.fail(op, Refusal { kind: RefusalKind::NotServed, text });
                }
                End::Fail(refusal) => self.recorder.fail(op, refusal),
            }
        }
    }
}

fn decode<M: Message + Default>(message: &[u8]) -> Option<M> {
    M::decode(message).ok()
}

fn request(method: &str, message: &[u8]) -> Option<Request> {
    use LeaseRequest::{Grant, KeepAlive, List, Revoke, TimeToLive};
    Some(match method {
        "KV/Range" => Request::Range(requests::range(&decode(message)?)),
        "KV/Put" => Request::Put(requests::put(&decode(message)?)),
        "KV/DeleteRange" => Request::DeleteRange(requests::delete_range(&decode(message)?)),
        "KV/Txn" => Request::Txn(requests::txn(&decode(message)?)?),
        "KV/Compact" => Request::Compact(requests::compact(&decode(message)?)),
        _ => Request::Lease(match method.strip_prefix("Lease/Lease")? {
            "Grant" => {
                decode(message).map(|rpc::LeaseGrantRequest { id, ttl }| Grant { id, ttl })?
            }
            "Revoke" => Revoke { id: decode::<rpc::LeaseRevokeRequest>(message)?.id },
            "KeepAlive" => KeepAlive { id: decode::<rpc::LeaseKeepAliveRequest>(message)?.id },
            "TimeToLive" => decode(message)
                .map(|rpc::LeaseTimeToLiveRequest { id, keys }| TimeToLive { id, keys })?,
            "Leases" => decode(message).map(|rpc::LeaseLeasesRequest {}| List)?,
            _ => return None,
        }),
    })
}

fn response(method: &str, message: &[u8]) -> Option<Response> {
    Some(match method {
        "KV/Range" => Response::Range(convert::range_response(decode(message)?)),
        "KV/Put" => Response::Put(convert::put_response(decode(message)?)),
        "KV/DeleteRange" => Response::DeleteRange(convert::delete_range_response(decode(message)?)),
        "KV/Txn" => Response::Txn(convert::txn_response(decode(message)?)),
        "KV/Compact" => Response::Compact(convert::compact_response(&decode(message)?)),
        _ => Response::Lease(match method.strip_prefix("Lease/Lease")? {
            "Grant" => convert::grant_response(&decode(message)?),
            "Revoke" => convert::revoke_response(&decode(message)?),
            "KeepAlive" => convert::keep_alive_response(&decode(message)?),
            "TimeToLive" => convert::time_to_live_response(&decode(message)?),
            "Leases" => convert::leases_response(&decode(message)?),
            _ => return None,
        }),
    })
}
