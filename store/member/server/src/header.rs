//! Builds response headers.

use detcd_api::etcdserverpb::ResponseHeader;
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use detcd_watch::Member;

/// The header with the revision at which the request was answered.
pub(super) fn at<R: Runtime>(replica: &Replica<R>, revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..Member::header(replica) })
}

pub(super) fn now<R: Runtime>(replica: &Replica<R>) -> Option<ResponseHeader> {
    Some(Member::header(replica))
}

/// The header of membership responses, whose revision is always 0.
pub(super) fn without_revision<R: Runtime>(replica: &Replica<R>) -> Option<ResponseHeader> {
    at(replica, 0)
}
