//! Holds the requests of a stream while a new watcher waits for memory.

use std::collections::VecDeque;

use detcd_api::etcdserverpb::WatchRequest;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_budget::{Account, Charge};
use prost::Message;

/// A stream reads no further request while this much waits. More would take the memory that the watcher waits for.
const BYTES_MAX: usize = 64 << 10;
/// The same if the connection's waiting requests have used up their share.
const SCARCE_BYTES_MAX: usize = 4 << 10;

/// A new watcher that waits for memory, and the requests after it. The gRPC proxy shares this.
#[derive(Debug, Default)]
pub struct Postponed {
    requests: VecDeque<(WatchRequest, Charge)>,
    bytes: usize,
    is_scarce: bool,
}

impl Postponed {
    /// Requests keep their order, except that a cancellation may free the memory for which they wait. `knows` tells
    /// whether the stream has a watcher with that id.
    pub fn must_follow(&self, request: &WatchRequest, knows: impl Fn(i64) -> bool) -> bool {
        match &request.request_union {
            Some(RequestUnion::CancelRequest(it)) if knows(it.watch_id) => false,
            _ => !self.is_empty(),
        }
    }

    pub fn push_back(&mut self, request: WatchRequest, account: &Account) {
        // One notification answers repeated requests for progress.
        let is_progress =
            |it: &WatchRequest| matches!(it.request_union, Some(RequestUnion::ProgressRequest(_)));
        if is_progress(&request) && self.requests.back().is_some_and(|(last, _)| is_progress(last))
        {
            return;
        }
        let charge = self.charge(&request, account);
        self.requests.push_back((request, charge));
    }

    /// Takes back a request that must wait again.
    pub fn push_front(&mut self, request: WatchRequest, account: &Account) {
        let charge = self.charge(&request, account);
        self.requests.push_front((request, charge));
    }

    fn charge(&mut self, request: &WatchRequest, account: &Account) -> Charge {
        let (bytes, mut charge) = (memory_of(request), account.unread());
        self.bytes += bytes;
        charge.set(bytes);
        self.is_scarce = account.admit_waiting(0).is_err();
        charge
    }

    pub fn pop_front(&mut self) -> Option<WatchRequest> {
        let (request, _) = self.requests.pop_front()?;
        self.bytes -= memory_of(&request);
        Some(request)
    }

    pub fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    /// Whether the stream must read no further request. Flow control then holds back its client.
    pub fn is_full(&self) -> bool {
        self.bytes >= if self.is_scarce { SCARCE_BYTES_MAX } else { BYTES_MAX }
    }
}

fn memory_of(request: &WatchRequest) -> usize {
    2 * size_of_val(request) + request.encoded_len()
}
