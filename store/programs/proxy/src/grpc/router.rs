//! Decides which part of the proxy answers a call.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use detcd_api::Error;
use detcd_api::etcdserverpb::RangeRequest;
use detcd_budget::{Account, Budget};
use detcd_runtime::Runtime;
use detcd_runtime::stop::Stop;
use futures_util::{StreamExt as _, stream};
use openraft_rt::Instant as _;
use tonic::Status;

use super::cache::{self, Cache};
use super::caller::Caller;
use super::codec::{Messages, decode, encode};
use super::lease_keep_alive::Renewals;
use super::meter::Meter;
use super::methods::{self, Method};
use super::namespace::Namespace;
use super::ordering::Ordering;
use super::registry::Registry;
use super::upstream::Upstream;
use super::watch::Watches;
use super::{memory, nonzero};
use crate::flags::{GrpcProxy, SEND_BYTES_DEFAULT};

/// A member's default request timeout.
const TURN_PATIENCE: Duration = Duration::from_secs(7);

pub(super) struct Router<R: Runtime> {
    pub(super) upstream: Arc<Upstream<R>>,
    pub(super) registry: Registry<R>,
    pub(super) meter: Meter,
    pub(super) budget: Budget,
    pub(super) stop: Stop,
    pub(super) request_bytes_max: usize,
    namespace: Namespace,
    cache: Cache,
    ordering: Option<Ordering>,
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
        let budget_bytes = memory::budget_bytes::<R>(flags.memory_budget_bytes);
        let cache_bytes = cache::BYTES_MAX.min(budget_bytes / 4);
        let budget = match flags.memory_budget_bytes {
            0 => Budget::of_free_memory::<R>(budget_bytes - cache_bytes),
            _ => Budget::new::<R>(budget_bytes - cache_bytes),
        };
        let ordering = flags.experimental_serializable_ordering.then(Ordering::default);
        let cache_ttl = if ordering.is_some() { Duration::ZERO } else { flags.cache_ttl };
        Self {
            registry: Registry::new(flags, host_name, upstream.clone()),
            cache: Cache::new(cache_ttl, cache_bytes),
            ordering,
            started: R::Instant::now(),
            renewals: Arc::new(Renewals::new(upstream.clone())),
            watches: Arc::new(Watches::new(
                upstream.clone(),
                namespace.clone(),
                meter.events_coalescing.clone(),
                request_bytes_max,
                budget.account("shared watches"),
            )),
            upstream,
            meter,
            budget,
            stop,
            request_bytes_max,
            namespace,
        }
    }

    pub(super) fn metrics(&self) -> String {
        self.meter.cache_keys.set(self.cache.len() as i64);
        self.meter.watchers_coalescing.set(self.watches.coalesced() as i64);
        self.meter.text(&self.budget)
    }

    pub(super) async fn answer(
        &self,
        method: Method,
        caller: Caller,
        account: &Account,
        mut requests: Messages,
    ) -> Result<Messages, Status> {
        let request = match method.path {
            methods::WATCH => {
                return Ok(self.watches.clone().serve(caller, account.clone(), requests));
            }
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
            true => self.upstream.stream(method.path, &caller, account, &request).await?,
            false => {
                stream::iter([Ok(self.unary(method.path, &caller, account, &request).await?)])
                    .boxed()
            }
        };
        let namespace = self.namespace.clone();
        Ok(responses.map(move |response| namespace.response(method, response?)).boxed())
    }

    async fn unary(
        &self,
        path: &'static str,
        caller: &Caller,
        account: &Account,
        request: &Bytes,
    ) -> Result<Bytes, Status> {
        match path {
            methods::RANGE => self.range(caller, account, request).await,
            methods::MEMBER_LIST if self.registry.replaces_members() => {
                Ok(encode(&self.registry.members(caller).await))
            }
            methods::PUT | methods::DELETE_RANGE | methods::TXN => {
                let change = self.cache.change(path, request)?;
                if path == methods::TXN && !change.may_write() {
                    return self.read(path, caller, account, request).await;
                }
                let _turn =
                    account.write_turn(request.len(), TURN_PATIENCE).await.ok_or(Error::Timeout)?;
                let response = self.upstream.unary(path, caller, account, request).await?;
                self.ordering.as_ref().map(|it| it.note(&response)).transpose()?;
                Ok(response)
            }
            _ => {
                let _change = self.cache.change(path, request)?;
                self.upstream.unary(path, caller, account, request).await
            }
        }
    }

    async fn read(
        &self,
        path: &'static str,
        caller: &Caller,
        account: &Account,
        request: &Bytes,
    ) -> Result<Bytes, Status> {
        let send = |path, request| self.upstream.read(path, caller, account, request);
        match &self.ordering {
            Some(ordering) => ordering.read((path, request), send).await,
            None => send(path, request.clone()).await,
        }
    }

    async fn range(
        &self,
        caller: &Caller,
        account: &Account,
        request: &Bytes,
    ) -> Result<Bytes, Status> {
        // The cache keeps the keys, which must not keep the charge of the request.
        let range = decode(Bytes::copy_from_slice(request))?;
        let reading = self.read(methods::RANGE, caller, account, request);
        if !self.cache.is_for(&range) {
            return reading.await;
        }
        match self.cache.get(caller, &range, self.started.elapsed()) {
            Ok(response) => {
                let Ok(charge) = memory::admit_result(account, response.len()) else {
                    drop(response);
                    return reading.await;
                };
                // Only a member knows whether the token still has the permission. Counting transfers no values.
                if caller.has_token() {
                    let count = encode(&RangeRequest { count_only: true, ..range });
                    self.upstream.unary(methods::RANGE, caller, account, &count).await?;
                }
                self.meter.cache_hits.inc();
                Ok(memory::holding(response, charge))
            }
            Err(ticket) => {
                self.meter.cache_misses.inc();
                reading.await.inspect(|response| self.cache.fill(ticket, response))
            }
        }
    }
}
