//! Checks every gRPC call before its service answers, and rewords tonic's errors afterwards.

use axum::http::{HeaderMap, HeaderName, Request, Response};
use detcd_api::{Error, MESSAGE_BYTES_MAX};
use detcd_auth as auth;
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use detcd_transport::{CertificateUser, MessageLimits, Methods};
use futures_util::FutureExt;
use tonic::Status;
use tonic::body::Body;

use super::{error_texts, fence, gzip, identity};

/// Methods that a learner serves. `Range` must also be serializable, which `KvService` checks.
const FOR_LEARNERS: [&str; 3] = [
    "/etcdserverpb.KV/Range",
    "/etcdserverpb.Maintenance/Status",
    "/etcdserverpb.Maintenance/Snapshot",
];

const AUTHENTICATE: &str = "/etcdserverpb.Auth/Authenticate";

/// Refuses calls that this member cannot serve, and passes the others to the service.
pub(super) async fn guard<R: Runtime>(
    replica: &Replica<R>,
    mut request: Request<Body>,
    service: &Methods,
) -> Response<Body> {
    let user = request.extensions_mut().remove::<CertificateUser>();
    auth::certify(request.headers_mut(), user.as_ref().map(|CertificateUser(user)| &**user));
    let uri = request.uri().clone();
    let (path, headers) = (uri.path(), request.headers());
    if let Some(refusal) = fence::refuse(replica, path) {
        return refusal;
    }
    let has_leader = || replica.leadership().present_leader().is_some();
    let admitted = match admit(path, headers, || replica.cluster().is_learner(), has_leader) {
        Ok(()) => identity::admit(replica, path, headers).await,
        refused => refused,
    };
    if let Err(error) = admitted {
        return Status::from(error).into_http();
    }
    let limits = MessageLimits {
        request: replica.config().message_bytes_max(),
        response: MESSAGE_BYTES_MAX,
    };
    let answering = service.answer(gzip::answered_alike(request), limits).map(|Ok(it)| it);
    let response = match fence::may_last(path) {
        true => Box::pin(fence::until_fenced(replica, answering)).await,
        false => answering.await,
    };
    error_texts::like_grpc(response, path)
}

/// Refuses most calls on a learner. While there is no leader, also refuses calls that require one with the
/// metadata `hasleader: true`. The closures are evaluated only when needed.
fn admit(
    path: &str,
    headers: &HeaderMap,
    is_learner: impl FnOnce() -> bool,
    has_leader: impl FnOnce() -> bool,
) -> Result<(), Error> {
    let is_rescue = || path == AUTHENTICATE && headers.contains_key(auth::ACCEPTS_LOCAL_TOKEN);
    if !FOR_LEARNERS.contains(&path) && is_learner() && !is_rescue() {
        return Err(Error::NotSupportedForLearner);
    }
    if needs_leader(headers) && !has_leader() {
        return Err(Error::NoLeader);
    }
    Ok(())
}

pub(super) fn needs_leader(headers: &HeaderMap) -> bool {
    headers.get(const { HeaderName::from_static("hasleader") }).is_some_and(|value| value == "true")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PUT: &str = "/etcdserverpb.KV/Put";

    #[test]
    fn a_learner_admits_only_range_status_and_snapshot() {
        let admit = |path, is_learner| admit(path, &HeaderMap::new(), || is_learner, || true);
        assert_eq!(admit(PUT, true), Err(Error::NotSupportedForLearner));
        for path in FOR_LEARNERS {
            assert_eq!(admit(path, true), Ok(()));
        }
        assert_eq!(admit(PUT, false), Ok(()));
    }
}
