//! Decides which part of the proxy answers a call.

use std::sync::Arc;

use bytes::Bytes;
use detcd_api::etcdserverpb::RangeRequest;
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use futures_util::{StreamExt as _, stream};
use openraft_rt::Instant as _;
use tonic::Status;

use super::cache::Cache;
use super::caller::Caller;
use super::codec::{Messages, decode, encode};
use super::lease_keep_alive::Renewals;
use super::meter::Meter;
use super::methods::{self, Method};
use super::namespace::Namespace;
use super::nonzero;
use super::registry::Registry;
use super::upstream::Upstream;
use super::watch::Watches;
use crate::flags::{GrpcProxy, SEND_BYTES_DEFAULT};

pub(super) struct Router<R: Runtime> {
    pub(super) upstream: Arc<Upstream<R>>,
    pub(super) registry: Registry<R>,
    pub(super) meter: Meter,
    pub(super) stop: Stop,
    pub(super) request_bytes_max: usize,
    namespace: Namespace,
    cache: Cache,
    started: R::Instant,
    renewals: Arc<Renewals<R>>,
    watches: Arc<Watches<R>>,
}

impl<R: Runtime> Router<R> {
    pub(super) fn new(
        flags: &GrpcProxy,
        host_name: &str,
        upstream: Arc<Upstream<R>>,
        stop: Stop,
    ) -> Self {
        let (meter, namespace) = (Meter::new(), Namespace::new(&flags.namespace));
        let request_bytes_max = nonzero(flags.max_send_bytes).unwrap_or(SEND_BYTES_DEFAULT);
        Self {
            registry: Registry::new(flags, host_name, upstream.clone()),
            cache: Cache::new(flags.cache_ttl),
            started: R::Instant::now(),
            renewals: Arc::new(Renewals::new(upstream.clone())),
            watches: Arc::new(Watches::new(
                upstream.clone(),
                namespace.clone(),
                meter.events_coalescing.clone(),
                request_bytes_max,
            )),
            upstream,
            meter,
            stop,
            request_bytes_max,
            namespace,
        }
    }

    pub(super) fn metrics(&self) -> String {
        self.meter.cache_keys.set(self.cache.len() as i64);
        self.meter.watchers_coalescing.set(self.watches.coalesced() as i64);
        self.meter.text()
    }

    pub(super) async fn answer(
        &self,
        method: Method,
        caller: Caller,
        mut requests: Messages,
    ) -> Result<Messages, Status> {
        let request = match method.path {
            methods::WATCH => return Ok(self.watches.clone().serve(caller, requests)),
            methods::LEASE_KEEP_ALIVE => return Ok(self.renewals.clone().serve(caller, requests)),
            _ => requests
                .next()
                .await
                .ok_or_else(|| Status::internal("the call has no request"))??,
        };
        if requests.next().await.transpose()?.is_some() {
            return Err(Status::internal("the call has more than one request"));
        }
        let request = self.namespace.request(method, request)?;
        let responses = match method.descriptor.is_server_streaming() {
            true => self.upstream.stream(method.path, &caller, &request).await?,
            false => stream::iter([Ok(self.unary(method.path, &caller, &request).await?)]).boxed(),
        };
        let namespace = self.namespace.clone();
        Ok(responses.map(move |response| namespace.response(method, response?)).boxed())
    }

    async fn unary(
        &self,
        path: &'static str,
        caller: &Caller,
        request: &Bytes,
    ) -> Result<Bytes, Status> {
        match path {
            methods::RANGE => self.range(caller, request).await,
            methods::MEMBER_LIST if self.registry.replaces_members() => {
                Ok(encode(&self.registry.members(caller).await))
            }
            _ => {
                let _change = self.cache.change(path, request)?;
                self.upstream.unary(path, caller, request).await
            }
        }
    }

    async fn range(&self, caller: &Caller, request: &Bytes) -> Result<Bytes, Status> {
        let range = decode(request.clone())?;
        let reading = self.upstream.unary(methods::RANGE, caller, request);
        if !self.cache.is_for(&range) {
            return reading.await;
        }
        match self.cache.get(caller, &range, self.started.elapsed()) {
            Ok(response) => {
                // Only a member knows whether the token still has the permission. Counting transfers no values.
                if caller.has_token() {
                    let count = encode(&RangeRequest { count_only: true, ..range });
                    self.upstream.unary(methods::RANGE, caller, &count).await?;
                }
                self.meter.cache_hits.inc();
                Ok(response)
            }
            Err(ticket) => {
                self.meter.cache_misses.inc();
                reading.await.inspect(|response| self.cache.fill(ticket, response))
            }
        }
    }
}
