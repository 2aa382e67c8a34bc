//! Builds response headers.

use detcd_api::etcdserverpb::ResponseHeader;
use detcd_replica::Replica;
use detcd_runtime::Runtime;

/// The header with the revision at which the request was answered.
pub(super) fn at<R: Runtime>(replica: &Replica<R>, revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..current(replica) })
}

pub(super) fn now<R: Runtime>(replica: &Replica<R>) -> Option<ResponseHeader> {
    Some(current(replica))
}

/// The header of membership responses, whose revision is always 0.
pub(super) fn without_revision<R: Runtime>(replica: &Replica<R>) -> Option<ResponseHeader> {
    at(replica, 0)
}

fn current<R: Runtime>(replica: &Replica<R>) -> ResponseHeader {
    let header = replica.header();
    ResponseHeader {
        cluster_id: header.cluster_id,
        member_id: header.member_id,
        revision: header.revision,
        raft_term: header.raft_term,
    }
}
