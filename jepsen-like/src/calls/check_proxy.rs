//! Checks how stale a serializable read may be if one endpoint, such as a proxy, serves all callers.

use detcd_api::etcdserverpb::*;

use super::check::{header, revision_of_keys};
use super::record::decode;
use super::{Call, Options, Timeline};
use crate::history::Blob;
use crate::model::Span;

pub(super) fn check(
    timeline: &Timeline,
    calls: &[Call],
    read: &Call,
    options: &Options,
) -> Result<(), String> {
    let is_stale = |seen: &i64| *seen < timeline.at(read.begin.committed).revision;
    let Some(seen) = revision_of_keys(read).filter(is_stale) else { return Ok(()) };
    let earlier =
        calls.iter().filter(|it| it.member == read.member && it.end.time < read.begin.time);
    if options.orders_reads && earlier.clone().filter_map(revision_of_keys).any(|it| it > seen) {
        return Err("is older than an earlier answer of its proxy".to_owned());
    }
    // A cache may answer, but not after its endpoint has acknowledged a write to those keys.
    if !options.has_one_member || read.method.name() != "Range" {
        return Ok(());
    }
    let RangeRequest { key, range_end, revision, .. } = decode(&read.request);
    let (key, end) = (Blob::from(&key[..]), Blob::from(&range_end[..]));
    let writes = earlier.filter(|it| !options.has_load_between(it.begin, read.end));
    let unseen = writes.filter_map(|it| written_revision(timeline, it)).filter(|it| *it > seen);
    let mut changes = unseen.flat_map(|revision| timeline.store().keys.changes_at(revision));
    match revision <= 0 && changes.any(|it| Span::new(&key, &end).contains(it.kv.key.as_bytes())) {
        true => Err("misses a write that its endpoint has acknowledged".to_owned()),
        false => Ok(()),
    }
}

/// The revision that a call has created.
fn written_revision(timeline: &Timeline, call: &Call) -> Option<i64> {
    fn writes(txn: &TxnResponse) -> bool {
        txn.responses.iter().any(|op| match &op.response {
            Some(response_op::Response::ResponsePut(_)) => true,
            Some(response_op::Response::ResponseDeleteRange(response)) => response.deleted > 0,
            Some(response_op::Response::ResponseTxn(nested)) => writes(nested),
            Some(response_op::Response::ResponseRange(_)) | None => false,
        })
    }
    let (revision, response) = (header(call)?.revision, call.answer.as_ref()?.as_ref().ok()?);
    let has_written = match call.method.name() {
        "Put" | "Proclaim" => true,
        "DeleteRange" => decode::<DeleteRangeResponse>(response).deleted > 0,
        "Txn" => writes(&decode(response)),
        // These responses do not show a deletion. It is the call's own if no other entry came between.
        "LeaseRevoke" | "Unlock" | "Resign" => {
            call.end.committed == call.begin.committed + 1
                && revision > timeline.at(call.begin.committed).revision
        }
        _ => false,
    };
    has_written.then_some(revision)
}
