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

type Decoder<T> = Box<dyn Fn(&[u8]) -> Option<T> + Send>;

const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";

/// The operations of one call. Only a keep-alive stream has several, and the member answers them in order.
pub(super) struct Operations {
    recorder: Recorder,
    ends: Ends,
    is_stream: bool,
    request: Decoder<Request>,
    response: Decoder<Response>,
    unanswered: VecDeque<OpId>,
}

impl Operations {
    /// `None` if histories have no operation for the method at `path`.
    pub(super) fn new(path: &str, recorder: Recorder, ends: Ends) -> Option<Self> {
        let (request, response) = match path.strip_prefix("/etcdserverpb.")?.split_once('/')? {
            ("KV", method) => key_value(method)?,
            ("Lease", method) => lease(method)?,
            _ => return None,
        };
        let (is_stream, unanswered) = (path == KEEP_ALIVE, VecDeque::new());
        Some(Self { recorder, ends, is_stream, request, response, unanswered })
    }
}

impl Observer for Operations {
    fn sent(&mut self, message: &[u8]) {
        let Some(request) = (self.request)(message) else { return };
        let op = self.recorder.new_op();
        self.recorder.invoke(op, self.ends.client, self.ends.member, &request);
        self.unanswered.push_back(op);
    }

    fn received(&mut self, message: &[u8]) {
        if let (Some(op), Some(response)) = (self.unanswered.pop_front(), (self.response)(message))
        {
            self.recorder.ok(op, response);
        }
    }

    fn failed(&mut self, status: &Status) {
        for op in self.unanswered.drain(..) {
            match end_of(status) {
                End::Info(info) => self.recorder.info(op, info),
                // The error of a stream does not show which request caused it.
                End::Fail(Refusal { text, .. }) if self.is_stream => {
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

fn decoder<M: Message + Default + 'static, T: 'static>(convert: fn(M) -> T) -> Decoder<T> {
    Box::new(move |message| M::decode(message).ok().map(convert))
}

fn key_value(method: &str) -> Option<(Decoder<Request>, Decoder<Response>)> {
    Some(match method {
        "Range" => (
            decoder(|it| Request::Range(requests::range(&it))),
            decoder(|it| Response::Range(convert::range_response(it))),
        ),
        "Put" => (
            decoder(|it| Request::Put(requests::put(&it))),
            decoder(|it| Response::Put(convert::put_response(it))),
        ),
        "DeleteRange" => (
            decoder(|it| Request::DeleteRange(requests::delete_range(&it))),
            decoder(|it| Response::DeleteRange(convert::delete_range_response(it))),
        ),
        "Txn" => (
            Box::new(|it| requests::txn(&Message::decode(it).ok()?).map(Request::Txn)),
            decoder(|it| Response::Txn(convert::txn_response(it))),
        ),
        "Compact" => (
            decoder(|it| Request::Compact(requests::compact(&it))),
            decoder(|it| Response::Compact(convert::compact_response(&it))),
        ),
        _ => return None,
    })
}

fn lease(method: &str) -> Option<(Decoder<Request>, Decoder<Response>)> {
    use LeaseRequest::{Grant, KeepAlive, List, Revoke, TimeToLive};
    Some(match method {
        "LeaseGrant" => (
            decoder(|rpc::LeaseGrantRequest { id, ttl }| Request::Lease(Grant { id, ttl })),
            decoder(|it| Response::Lease(convert::grant_response(&it))),
        ),
        "LeaseRevoke" => (
            decoder(|rpc::LeaseRevokeRequest { id }| Request::Lease(Revoke { id })),
            decoder(|it| Response::Lease(convert::revoke_response(&it))),
        ),
        "LeaseKeepAlive" => (
            decoder(|rpc::LeaseKeepAliveRequest { id }| Request::Lease(KeepAlive { id })),
            decoder(|it| Response::Lease(convert::keep_alive_response(&it))),
        ),
        "LeaseTimeToLive" => (
            decoder(|rpc::LeaseTimeToLiveRequest { id, keys }| {
                Request::Lease(TimeToLive { id, keys })
            }),
            decoder(|it| Response::Lease(convert::time_to_live_response(&it))),
        ),
        "LeaseLeases" => (
            decoder(|rpc::LeaseLeasesRequest {}| Request::Lease(List)),
            decoder(|it| Response::Lease(convert::leases_response(&it))),
        ),
        _ => return None,
    })
}
