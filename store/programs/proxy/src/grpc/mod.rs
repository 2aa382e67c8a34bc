//! The gRPC proxy.
//!
//! Messages stay encoded unless the proxy needs their content. Cached reads, watches and lease renewals are shared only
//! between clients with the same auth token (see `Caller`).

mod cache;
mod caller;
mod codec;
mod endpoint_health;
mod lease_keep_alive;
mod link;
mod memory;
mod meter;
mod methods;
mod namespace;
mod ordering;
mod pages;
mod pool;
mod reader;
mod registry;
mod router;
mod service;
mod upstream;
mod watch;
mod writer;

use std::sync::Arc;

use detcd_config::Url;
use detcd_runtime::tasks::Tasks;
use detcd_runtime::{Network, Runtime};
use detcd_tls::Acceptor;
use detcd_transport::{Handler, Server, ServerOptions};

use self::link::Connector;
use self::router::Router;
use self::service::HttpService;
use self::upstream::Upstream;
use crate::flags::GrpcProxy;
use crate::{Environment, Proxy, discovery, tls};

const PAGE_CONNECTIONS_MAX: usize = 128;

pub(crate) async fn start<R: Runtime>(
    environment: Environment,
    flags: GrpcProxy,
) -> Result<Proxy<R>, String> {
    flags.warnings().for_each(|warning| tracing::warn!("{warning}"));
    let acceptor = tls::acceptor::<R>(&environment, &flags).await?;
    let (network, options) = (&*environment.network, tls::towards_members(&flags));
    let endpoints =
        discovery::endpoints::<R>(network, &flags.addresses, options.is_some(), None).await?;
    let connector = Connector::new(tls::dialer::<R>(&environment, options).await?, &flags);
    let urls = endpoints.into_iter().map(|endpoint| endpoint.url).collect();
    let (upstream, tasks) = (Arc::new(Upstream::<R>::new(urls, connector)), Tasks::default());
    let router = Arc::new(Router::new(
        &flags,
        &environment.host_name,
        upstream.clone(),
        tasks.stop().clone(),
    ));
    let listening = listen(network, &flags, &router, acceptor, &tasks).await;
    let (address, metrics_address) = listening.inspect_err(|_| tasks.stop().stop())?;
    tasks.until_stop(endpoint_health::leave_unhealthy(upstream.clone()));
    if let Some(interval) = nonzero(flags.endpoints_auto_sync_interval) {
        tasks.until_stop(endpoint_health::sync_endpoints(upstream, interval, address.clone()));
    }
    tasks.spawn(async move { router.registry.stay_registered(&router.stop).await });
    tracing::info!(address, "started gRPC proxy");
    Ok(Proxy { address, metrics_address, tasks })
}

/// Starts the listeners, and returns the bound client and metrics addresses.
async fn listen<R: Runtime>(
    network: &dyn Network,
    flags: &GrpcProxy,
    router: &Arc<Router<R>>,
    acceptor: Option<Acceptor>,
    tasks: &Tasks<R>,
) -> Result<(String, Option<String>), String> {
    let server = |serves_calls, options, acceptor: Option<Acceptor>| {
        let plain = Server::new(
            Handler::new(HttpService { router: router.clone(), serves_calls }),
            options,
        )
        .with_budget(router.budget.clone());
        acceptor.map(|acceptor| plain.secured(acceptor)).unwrap_or(plain)
    };
    let mut metrics_address = None;
    if !flags.metrics_addr.is_empty() {
        let url = Url::parse(&flags.metrics_addr.replace("://:", "://0.0.0.0:"))
            .map_err(|error| format!("--metrics-addr: {error}"))?;
        let options =
            ServerOptions { connections_max: PAGE_CONNECTIONS_MAX, ..ServerOptions::default() };
        let pages = server(false, options, acceptor.clone().filter(|_| url.is_secure()));
        let bound = pages.listen(network, &url.address(), tasks).await;
        metrics_address = Some(bound.map_err(|error| format!("--metrics-addr {url}: {error}"))?);
    }
    let default = ServerOptions::default();
    let options = ServerOptions {
        connections_max: network.connections_max(),
        concurrent_streams_max: flags.max_concurrent_streams,
        ping_distance: nonzero(flags.grpc_keepalive_min_time),
        keep_alive_interval: nonzero(flags.grpc_keepalive_interval)
            .unwrap_or(default.keep_alive_interval),
        keep_alive_timeout: nonzero(flags.grpc_keepalive_timeout)
            .unwrap_or(default.keep_alive_timeout),
        ..default
    };
    let address = &flags.addresses.listen_addr;
    let bound = server(true, options, acceptor).listen(network, address, tasks).await;
    let address = bound.map_err(|error| format!("--listen-addr {address}: {error}"))?;
    tracing::info!(address, "listening for gRPC proxy client requests");
    Ok((address, metrics_address))
}

/// Maps zero to `None`, because zero means "unset" in etcd's flags.
fn nonzero<T: Default + PartialEq>(value: T) -> Option<T> {
    (value != T::default()).then_some(value)
}
