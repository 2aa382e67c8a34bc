//! Reads a range as a stream and combines its chunks.

use detcd_api::etcdserverpb::{RangeRequest, RangeResponse};
use tonic::Status;

use super::Channel;
use super::login::Caller;
use crate::history::{self, SortOrder, SortTarget};

/// Only unsorted ranges without revision filters can be streamed.
pub(super) fn can_be(range: &history::RangeRequest) -> bool {
    let in_key_order = range.sort_order == SortOrder::None && range.sort_target == SortTarget::Key;
    let filters = [
        range.min_mod_revision,
        range.max_mod_revision,
        range.min_create_revision,
        range.max_create_revision,
    ];
    in_key_order && filters.iter().all(|filter| *filter == 0)
}

/// Combines all chunks into one response. Only the last chunk has a header.
pub(super) async fn range<C: Channel>(
    client: &Caller<C>,
    request: RangeRequest,
) -> Result<RangeResponse, Status> {
    let mut chunks = client.kv().range_stream(request).await?.into_inner();
    let mut kvs = Vec::new();
    loop {
        let chunk = chunks.message().await.map_err(|status| cut(status, kvs.is_empty()))?;
        let chunk = chunk.and_then(|chunk| chunk.range_response);
        let Some(chunk) = chunk else { return Err(Status::unavailable("no last chunk came")) };
        kvs.extend(chunk.kvs);
        if chunk.header.is_some() {
            return Ok(RangeResponse { kvs, ..chunk });
        }
    }
}

/// Replaces an error after the first chunk by `Unavailable`, so that it is recorded as an unknown outcome. A compaction
/// can abort a running stream with `Compacted`. The checker would take that error to mean that the revision was already
/// compacted when the stream began.
fn cut(status: Status, is_first: bool) -> Status {
    if is_first { status } else { Status::unavailable(format!("cut: {}", status.message())) }
}
