//! The gRPC service `grpc.health.v1.Health`. Only the empty service name (the whole server) is known, and it is
//! always `SERVING`. A fenced member refuses these calls.

use std::pin::Pin;

use detcd_api::health::health_check_response::ServingStatus;
use detcd_api::health::health_server::Health;
use detcd_api::health::{
    HealthCheckRequest, HealthCheckResponse, HealthListRequest, HealthListResponse,
};
use futures_util::{Stream, StreamExt, stream};
use tonic::{Request, Response, Status};

use crate::RpcResult;

#[derive(Debug, Clone, Copy)]
pub(super) struct HealthService;

#[tonic::async_trait]
impl Health for HealthService {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<HealthCheckResponse, Status>> + Send>>;

    async fn check(&self, request: Request<HealthCheckRequest>) -> RpcResult<HealthCheckResponse> {
        match serving(&request.into_inner()) {
            ServingStatus::ServiceUnknown => Err(Status::not_found("unknown service")),
            status => Ok(Response::new(HealthCheckResponse { status: status.into() })),
        }
    }

    async fn list(&self, _: Request<HealthListRequest>) -> RpcResult<HealthListResponse> {
        let status = HealthCheckResponse { status: ServingStatus::Serving.into() };
        Ok(Response::new(HealthListResponse { statuses: [(String::new(), status)].into() }))
    }

    /// Sends the status once. Then keeps the stream open until the client disconnects, because the status never
    /// changes.
    async fn watch(&self, request: Request<HealthCheckRequest>) -> RpcResult<Self::WatchStream> {
        let status = serving(&request.into_inner()).into();
        let first = stream::iter([Ok(HealthCheckResponse { status })]);
        Ok(Response::new(Box::pin(first.chain(stream::pending()))))
    }
}

fn serving(request: &HealthCheckRequest) -> ServingStatus {
    if request.service.is_empty() { ServingStatus::Serving } else { ServingStatus::ServiceUnknown }
}
