//! Calls the lease and lock services.

use detcd_api::etcdserverpb as rpc;
use detcd_api::v3lockpb;
use tonic::Status;

use super::Channel;
use super::convert::{self, bytes, header};
use super::login::Caller;
use crate::history::{Blob, LeaseRequest, LeaseResponse, LockRequest, LockResponse};

pub(super) async fn lease<C: Channel>(
    client: &Caller<C>,
    request: &LeaseRequest,
) -> Result<LeaseResponse, Status> {
    Ok(match *request {
        LeaseRequest::Grant { id, ttl } => {
            let answer = client.lease().lease_grant(rpc::LeaseGrantRequest { ttl, id }).await?;
            convert::grant_response(answer.get_ref())
        }
        LeaseRequest::Revoke { id } => {
            let answer = client.lease().lease_revoke(rpc::LeaseRevokeRequest { id }).await?;
            convert::revoke_response(answer.get_ref())
        }
        LeaseRequest::KeepAlive { id } => {
            let requests = tokio_stream::once(rpc::LeaseKeepAliveRequest { id });
            let mut answers = client.lease().lease_keep_alive(requests).await?.into_inner();
            let Some(answer) = answers.message().await? else {
                return Err(Status::unknown("the stream ended without an answer"));
            };
            convert::keep_alive_response(&answer)
        }
        LeaseRequest::TimeToLive { id, keys } => {
            let request = rpc::LeaseTimeToLiveRequest { id, keys };
            let answer = client.lease().lease_time_to_live(request).await?;
            convert::time_to_live_response(answer.get_ref())
        }
        LeaseRequest::List => {
            let answer = client.lease().lease_leases(rpc::LeaseLeasesRequest {}).await?;
            convert::leases_response(answer.get_ref())
        }
    })
}

pub(super) async fn lock<C: Channel>(
    client: &Caller<C>,
    request: &LockRequest,
) -> Result<LockResponse, Status> {
    Ok(match request {
        LockRequest::Lock { name, lease } => {
            let request = v3lockpb::LockRequest { name: bytes(name), lease: *lease };
            let answer = client.lock().lock(request).await?.into_inner();
            let header = header(answer.header.as_ref());
            LockResponse::Lock { header, key: Blob::from(answer.key.as_ref()) }
        }
        LockRequest::Unlock { key } => {
            let request = v3lockpb::UnlockRequest { key: bytes(key) };
            let answer = client.lock().unlock(request).await?.into_inner();
            LockResponse::Unlock { header: header(answer.header.as_ref()) }
        }
    })
}
