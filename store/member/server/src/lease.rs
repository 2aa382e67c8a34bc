//! Serves etcd's gRPC service `Lease`, which grants, renews, revokes and lists leases.

use std::pin::Pin;
use std::sync::Arc;

use detcd_api::Error;
use detcd_api::etcdserverpb::lease_server::Lease;
use detcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use detcd_auth::Credential;
use detcd_machine::{Command, LeaseCommand, LeaseGrant, LeaseOutcome, Outcome, Requester};
use detcd_replica::{Replica, Unavailable};
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use futures_util::future::{self, Either};
use futures_util::{Stream, StreamExt, stream};
use tonic::{Request, Response, Status, Streaming};

use super::{error_mapping, guard, header, identity};
use crate::RpcResult;

/// Number of bytes that the quota check assumes for a new lease.
const GRANT_BYTES: u64 = 64;

/// Maximum number of concurrent renewals per stream. Responses are sent in request order.
const RENEWALS_MAX: usize = 64;

#[derive(Debug, Clone)]
pub(super) struct LeaseService<R: Runtime> {
    replica: Replica<R>,
    stop: Stop,
}

/// Refuses a TTL above the maximum, and raises a TTL below `ttl_min` to `ttl_min`.
fn granted(request: &LeaseGrantRequest, id: i64, ttl_min: i64) -> Result<LeaseGrant, Error> {
    if request.ttl > detcd_convert::LEASE_TTL_MAX {
        return Err(Error::LeaseTTLTooLarge);
    }
    Ok(LeaseGrant { id, ttl: request.ttl.max(ttl_min) })
}

/// The error for a request that only the leader can answer.
fn unanswered(reason: Unavailable) -> Error {
    match reason {
        Unavailable::NoLeader => Error::NoLeader,
        other => error_mapping::unavailable(other),
    }
}

impl<R: Runtime> LeaseService<R> {
    /// Creates the service. `stop` closes all `LeaseKeepAlive` streams.
    pub(super) fn new(replica: Replica<R>, stop: Stop) -> Self {
        Self { replica, stop }
    }

    async fn propose(
        &self,
        by: Requester,
        command: LeaseCommand,
    ) -> Result<(i64, LeaseOutcome), Status> {
        let answer = self.replica.propose(by, Command::Lease(command)).await;
        let answer = answer.map_err(error_mapping::proposal)?;
        match answer.outcome.map_err(error_mapping::rejection)? {
            Outcome::Lease(outcome) => Ok((answer.revision, outcome)),
            other => {
                Err(Status::internal(format!("unexpected outcome of a lease command: {other:?}")))
            }
        }
    }

    /// Renews a lease. The client needs write permission for all keys attached to the lease.
    async fn renew(
        &self,
        credential: &Credential,
        id: i64,
    ) -> Result<LeaseKeepAliveResponse, Status> {
        let by =
            self.replica.auth().identify(credential).await.map_err(|_| Error::InvalidAuthToken)?;
        self.replica.auth().check_renewable(&by, id).map_err(error_mapping::auth)?;
        // Build the header before renewing. The response implies that the lease existed at the header's revision, and a
        // revision read after the renewal could already include the lease's revocation.
        let header = header::now(&self.replica);
        let ttl = self.replica.lease().renew_lease(id).await.map_err(unanswered)?;
        Ok(LeaseKeepAliveResponse { header, id, ttl: ttl.unwrap_or(0) })
    }
}

/// Returns a random positive id.
fn random_id<R: Runtime>() -> i64 {
    loop {
        let id = (R::random_u64() >> 1).cast_signed();
        if id != 0 {
            return id;
        }
    }
}

/// Ends the stream after the first error.
fn until_error<T: Send + 'static>(
    answers: impl Stream<Item = Result<T, Status>> + Send + 'static,
) -> impl Stream<Item = Result<T, Status>> + Send + 'static {
    answers.scan(false, |failed, answer| {
        let ended = std::mem::replace(failed, answer.is_err());
        future::ready((!ended).then_some(answer))
    })
}

#[tonic::async_trait]
impl<R: Runtime> Lease for LeaseService<R> {
    type LeaseKeepAliveStream =
        Pin<Box<dyn Stream<Item = Result<LeaseKeepAliveResponse, Status>> + Send>>;

    async fn lease_grant(
        &self,
        request: Request<LeaseGrantRequest>,
    ) -> RpcResult<LeaseGrantResponse> {
        let (metadata, _, request) = request.into_parts();
        let id = if request.id == 0 { random_id::<R>() } else { request.id };
        let grant = granted(&request, id, self.replica.config().lease_ttl_min())?;
        let by = identity::requester(&self.replica, &metadata).await?;
        if !self.replica.quota().has_room(GRANT_BYTES).await {
            return Err(Error::NoSpace.into());
        }
        let (revision, outcome) = self.propose(by, LeaseCommand::Grant(grant)).await?;
        let LeaseOutcome::Granted(LeaseGrant { id, ttl }) = outcome else {
            return Err(Status::internal(format!(
                "unexpected outcome of a lease grant: {outcome:?}"
            )));
        };
        let header = header::at(&self.replica, revision);
        Ok(Response::new(LeaseGrantResponse { header, id, ttl, error: String::new() }))
    }

    async fn lease_revoke(
        &self,
        request: Request<LeaseRevokeRequest>,
    ) -> RpcResult<LeaseRevokeResponse> {
        let (metadata, _, LeaseRevokeRequest { id }) = request.into_parts();
        let by = identity::requester(&self.replica, &metadata).await?;
        let (revision, _) = self.propose(by, LeaseCommand::Revoke { id }).await?;
        let header = header::at(&self.replica, revision);
        Ok(Response::new(LeaseRevokeResponse { header }))
    }

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> RpcResult<Self::LeaseKeepAliveStream> {
        let needs_leader = guard::needs_leader(request.metadata().as_ref());
        let (metadata, _, requests) = request.into_parts();
        let shared = Arc::new((self.clone(), Credential::of(&metadata)));
        let (stop, stopped) = (self.stop.clone(), self.stop.clone());
        let requests = requests.take_until(Box::pin(async move { stop.stopped().await }));
        let renewals = requests.map(move |request| {
            let shared = Arc::clone(&shared);
            async move {
                let (service, credential) = &*shared;
                service.renew(credential, request?.id).await
            }
        });
        // A stopping member answers the renewals that it has accepted. Then it ends the stream with an error, so that
        // the client connects to another member.
        let end = stream::iter(std::iter::from_fn(move || {
            stopped.is_stopped().then(|| Err(Error::Stopped.into()))
        }));
        let answers = renewals.buffered(RENEWALS_MAX).chain(end);
        let answers = if needs_leader {
            let replica = self.replica.clone();
            let lost = stream::once(async move {
                replica.leadership().wait_until_leaderless().await;
                Err(Error::NoLeader.into())
            });
            // `select` ends only when both streams have ended, but `lost` stays pending while there is a leader. So
            // append `None` to `answers` as an end marker, at which `scan` ends the response stream.
            let answers = answers.map(Some).chain(stream::once(future::ready(None)));
            let either = stream::select(answers, lost.map(Some));
            Either::Left(either.scan((), |(), answer| future::ready(answer)))
        } else {
            Either::Right(answers)
        };
        Ok(Response::new(Box::pin(until_error(answers))))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> RpcResult<LeaseTimeToLiveResponse> {
        let (metadata, _, LeaseTimeToLiveRequest { id, keys }) = request.into_parts();
        let by = identity::requester(&self.replica, &metadata).await?;
        let left = self.replica.lease().lease_time_to_live(id, keys).await.map_err(unanswered)?;
        let shown = left.iter().flat_map(|left| &left.keys);
        self.replica.auth().check_readable(&by, shown).map_err(error_mapping::rejection)?;
        let header = header::now(&self.replica);
        let response = match left {
            Some(left) => LeaseTimeToLiveResponse {
                header,
                id,
                ttl: left.ttl,
                granted_ttl: left.granted_ttl,
                keys: left.keys,
            },
            None => LeaseTimeToLiveResponse { header, id, ttl: -1, ..Default::default() },
        };
        Ok(Response::new(response))
    }

    async fn lease_leases(
        &self,
        request: Request<LeaseLeasesRequest>,
    ) -> RpcResult<LeaseLeasesResponse> {
        let by = identity::requester(&self.replica, request.metadata()).await?;
        self.replica.auth().check_listable(&by).map_err(error_mapping::auth)?;
        let leases =
            self.replica.lease().leases().into_iter().map(|id| LeaseStatus { id }).collect();
        Ok(Response::new(LeaseLeasesResponse { header: header::now(&self.replica), leases }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_short_ttl_is_raised_to_the_minimum_and_an_excessive_ttl_is_refused() {
        let ask = |ttl| granted(&LeaseGrantRequest { ttl, id: 7 }, 7, 2).map(|grant| grant.ttl);
        assert_eq!([ask(-5), ask(0), ask(1), ask(3)], [Ok(2), Ok(2), Ok(2), Ok(3)]);
        assert_eq!(ask(detcd_convert::LEASE_TTL_MAX), Ok(detcd_convert::LEASE_TTL_MAX));
        assert_eq!(ask(detcd_convert::LEASE_TTL_MAX + 1), Err(Error::LeaseTTLTooLarge));
    }

    #[tokio::test]
    async fn stream_ends_with_its_first_error() {
        let answers = stream::iter([Ok(1), Err(Status::from(Error::NoLeader)), Ok(2)]);
        let seen: Vec<_> = until_error(answers).map(|answer| answer.ok()).collect().await;
        assert_eq!(seen, [Some(1), None]);
    }
}
