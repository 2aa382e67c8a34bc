//! Streams the result of a range request in chunks.
//!
//! All chunks show the same revision. The next chunk is read only after the previous one was sent, so a stream needs
//! memory for one chunk. Each chunk is about as large as the largest allowed request. If the revision is compacted
//! meanwhile, the stream ends with an error.

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::{RangeRequest, ResponseHeader};
use detcd_budget::in_own_task;
use detcd_convert as convert;
use detcd_machine::Range;
use detcd_replica::{RangeAnswer, Replica};
use detcd_runtime::Runtime;
use detcd_state::{ChargedRange, Delivery};
use futures_util::{Stream, stream};
use prost::Message;
use tonic::Status;

use super::admission::Caller;
use super::range_reply::{RangeReply, StreamReply};
use super::{Limits, header, validate};

/// Number of keys in the first chunk, as in etcd. Later chunks adapt to the size of the values.
const FIRST_CHUNK_KEYS: i64 = 10;

/// Validates a request without reading the store. The stream returns keys in ascending order, so requests for another
/// order or for a revision filter are refused. A sort target without an order is accepted, as in etcd.
pub(super) fn check(request: &RangeRequest) -> Result<(), Error> {
    validate::range(request)?;
    let in_key_order = match request.sort_order() {
        SortOrder::None => true,
        SortOrder::Ascend => request.sort_target() == SortTarget::Key,
        SortOrder::Descend => false,
    };
    if !in_key_order {
        return Err(Error::RangeStreamSortOrder);
    }
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if filters.iter().any(|filter| *filter != 0) {
        return Err(Error::RangeStreamRevisionFilter);
    }
    Ok(())
}

/// Streams the response to a request that has passed [`check`].
pub(super) fn chunks<R: Runtime>(
    replica: Replica<R>,
    caller: Caller,
    request: RangeRequest,
    limits: Limits,
) -> impl Stream<Item = Result<StreamReply, Status>> {
    let reading = Reading::new(replica, caller, request, limits.max_request_bytes);
    stream::try_unfold(Some(reading), async |reading| match reading {
        Some(reading) => {
            let next = in_own_task::<R, _>(reading.next()).await;
            next.ok_or(Error::Stopped)?.map(Some)
        }
        None => Ok(None),
    })
}

/// The state of a stream between two chunks.
struct Reading<R: Runtime> {
    replica: Replica<R>,
    /// The client. Its permissions are checked again for each chunk.
    caller: Caller,
    /// The unread rest of the range. Its `limit` counts down with each chunk; 0 means no limit.
    range: Range,
    chunk_keys: i64,
    chunk_bytes: usize,
    /// The header and the total count. Captured when the first chunk is read, but sent only with the last.
    whole: Option<Whole>,
}

#[derive(Clone, Copy)]
struct Whole {
    header: ResponseHeader,
    count: i64,
}

impl<R: Runtime> Reading<R> {
    fn new(replica: Replica<R>, caller: Caller, request: RangeRequest, chunk_bytes: usize) -> Self {
        // Chunking resumes after the last key sent, which works only in key order. With any other sort target, the
        // whole result is one chunk.
        let is_by_key = request.sort_target() == SortTarget::Key;
        let chunk_keys = if is_by_key { FIRST_CHUNK_KEYS } else { i32::MAX.into() };
        Self {
            replica,
            caller,
            range: convert::range(request),
            chunk_keys,
            chunk_bytes,
            whole: None,
        }
    }

    async fn next(mut self) -> Result<(StreamReply, Option<Self>), Status> {
        let limited = self.range.limit > 0;
        let limit = if limited { self.chunk_keys.min(self.range.limit) } else { self.chunk_keys };
        let chunk = Range { limit, ..self.range.clone() };
        let Caller { by, account, .. } = &self.caller;
        let read = self.replica.range_for(by, &chunk, account, Delivery::Whole).await;
        let ChargedRange { answer, charge, .. } =
            read.map_err(|error| self.caller.read_error(error))?;
        let charge = account.response(charge.bytes());
        let reply = |header, answer| {
            StreamReply(RangeReply::new(header, ChargedRange { answer, deferred: None, charge }))
        };
        let whole = *self.whole.get_or_insert_with(|| Whole {
            header: header::at(&self.replica, answer.revision).unwrap_or_default(),
            count: answer.count,
        });
        if self.range.revision <= 0 {
            self.range.revision = answer.revision;
        }
        let sent = i64::try_from(answer.kvs.count()).unwrap_or(i64::MAX);
        let is_full = limited && sent >= self.range.limit;
        match answer.kvs.last_key() {
            Some(last) if answer.more && !is_full => self.range.key = behind(last),
            _ => {
                let answer = RangeAnswer { count: whole.count, ..answer };
                return Ok((reply(Some(whole.header), answer), None));
            }
        }
        self.range.limit -= if limited { sent } else { 0 };
        let answer = RangeAnswer { count: 0, more: false, ..answer };
        let reply = reply(None, answer);
        self.adapt(reply.encoded_len());
        Ok((reply, Some(self)))
    }

    /// Doubles or halves the number of keys per chunk if the last chunk was much smaller or larger than `chunk_bytes`.
    fn adapt(&mut self, bytes: usize) {
        if bytes < self.chunk_bytes / 2 {
            self.chunk_keys = self.chunk_keys.saturating_mul(2);
        } else if bytes > self.chunk_bytes.saturating_mul(2) {
            self.chunk_keys = (self.chunk_keys / 2).max(1);
        }
    }
}

/// The first key after `key`.
fn behind(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
