//! Opens the listeners for peers and for clients.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use detcd_config::{Config, Url};
use detcd_repair::{RejoinProgress, RepairService};
use detcd_replica::Replica;
use detcd_replica::peer::{self, Callers, PeerService, Served};
use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;
use detcd_server::{self as api, ApiRouter, MonitorPages};
use detcd_tls::Acceptor;
use detcd_transport::{Server, ServerOptions};
use detcd_watch::{self as watch, Hub, WatchService};

use crate::node::{Clients, Environment, StartError};

/// The connection limit of the peer port, and of the metrics port. Both need few: a peer opens one connection for each
/// kind of traffic. With a low limit on descriptors, clients still get three quarters of the connections.
fn side_connections_max(environment: &Environment) -> usize {
    (environment.network.connections_max() / 8).min(128)
}

fn client_connections_max(environment: &Environment) -> usize {
    environment.network.connections_max() - 2 * side_connections_max(environment)
}

/// Runs the servers on all URLs. Returns the bound address of each URL, which has the real port if the URL has port 0.
///
/// As in etcd, URLs with the same address share one listener, even if only one of them uses TLS.
async fn listen<R: Runtime>(
    environment: &Environment,
    urls: &[String],
    (plain, secured): (Server, Option<Server>),
    tasks: &Tasks<R>,
) -> Result<Vec<String>, StartError> {
    let problem = |problem: String| StartError::Config(vec![problem]);
    let parsed: Result<Vec<Url>, _> = urls.iter().map(|url| Url::parse(url)).collect();
    let parsed = parsed.map_err(|error| problem(error.to_string()))?;
    let mut addresses: Vec<String> = Vec::new();
    for (position, (url, own)) in urls.iter().zip(&parsed).enumerate() {
        if let Some(first) = parsed[..position].iter().position(|other| own.shares_socket(other)) {
            addresses.push(addresses[first].clone());
            continue;
        }
        let is_mixed = parsed
            .iter()
            .any(|other| own.shares_socket(other) && own.is_secure() != other.is_secure());
        let server = match (is_mixed, own.is_secure(), &secured) {
            (false, false, _) => plain.clone(),
            (false, true, Some(secured)) => secured.clone(),
            (true, _, Some(secured)) => secured.shared_with(&plain),
            (_, _, None) => return Err(problem(format!("{url}: there is no certificate"))),
        };
        let bound = server.listen(&*environment.network, &own.address(), tasks).await;
        addresses.push(bound.map_err(|source| StartError::Listen { url: url.clone(), source })?);
    }
    Ok(addresses)
}

/// Returns the servers for URLs without and with TLS.
fn both(plain: Server, tls: Option<&Acceptor>) -> (Server, Option<Server>) {
    let secured = tls.map(|tls| plain.secured(tls.clone()));
    (plain, secured)
}

/// Empty until the member can answer its peers.
pub(super) type ServedSlot<R> = Arc<OnceLock<Served<R>>>;

pub(super) struct PeerPort {
    pub(super) server: Server,
    pub(super) callers: Callers,
}

/// Serves peers. Until `served` is set, most requests fail with the message that the member is starting.
pub(super) async fn to_peers<R: Runtime>(
    config: &Config,
    environment: &Environment,
    ids: (u64, u64),
    is_founding: Arc<AtomicBool>,
    (served, repairs, pages): (ServedSlot<R>, RepairService<R>, &MonitorPages<R>),
    (tls, tasks): (Option<&Acceptor>, &Tasks<R>),
) -> Result<PeerPort, StartError> {
    let service = PeerService::new(ids, is_founding, served);
    let callers = service.callers();
    let handler = pages.for_peers(ids, repairs.beside(peer::handler::<R>(service)));
    let options = ServerOptions {
        connections_max: side_connections_max(environment),
        // Keep-alive pings detect a peer that died while it sent a snapshot, so that the partial snapshot is freed.
        keep_alive_interval: 2 * config.election_timeout(),
        keep_alive_timeout: 2 * config.election_timeout(),
        ..ServerOptions::default()
    };
    let server = Server::new(handler, options);
    listen::<R>(environment, &config.listen_peer_urls, both(server.clone(), tls), tasks).await?;
    Ok(PeerPort { server, callers })
}

/// Serves `--listen-metrics-urls`.
pub(super) async fn to_monitors<R: Runtime>(
    config: &Config,
    environment: &Environment,
    progress: &RejoinProgress,
    (tls, tasks): (Option<&Acceptor>, &Tasks<R>),
) -> Result<MonitorPages<R>, StartError> {
    let pages = MonitorPages::new(&[progress]);
    let options = ServerOptions {
        connections_max: side_connections_max(environment),
        ..ServerOptions::default()
    };
    let (urls, handler) = (&config.listen_metrics_urls, pages.handler());
    listen::<R>(environment, urls, both(Server::new(handler, options), tls), tasks).await?;
    Ok(pages)
}

/// Serves the client URLs. `tasks` must be the task group for clients, because shutdown stops that group first.
pub(super) async fn to_clients<R: Runtime>(
    config: &Config,
    environment: &Environment,
    (pages, replica): (ApiRouter<R>, &Replica<R>),
    hub: &Hub,
    (tls, tasks): (Option<&Acceptor>, &Tasks<R>),
) -> Result<Clients<R>, StartError> {
    let watching =
        watch::Options { progress_notify_interval: config.watch_progress_notify_interval };
    let (member, stop) = (Arc::new(replica.clone()), tasks.stop().clone());
    let watch = WatchService::<R>::new(hub.clone(), member, watching, stop);
    let answers = api::answers(pages, replica.clone(), watch, config, tasks);
    let options = ServerOptions {
        connections_max: client_connections_max(environment),
        concurrent_streams_max: config.max_concurrent_streams,
        ..keep_alive(config)
    };
    let handler = answers.handler();
    let server = Server::new(handler.clone(), options).with_budget(replica.budget().clone());
    let servers = if config.listen_client_http_urls.is_empty() {
        // etcd serves a TLS port that also has HTTP with Go's HTTP server, which ignores `--grpc-keepalive-min-time`.
        let (plain, secured) = both(server, tls);
        (plain, secured.map(|secured| secured.allowing_pings()))
    } else {
        let http = server.with_handler(handler.clone().without_calls()).allowing_pings();
        listen::<R>(environment, &config.listen_client_http_urls, both(http, tls), tasks).await?;
        both(server.with_handler(handler.only_calls()), tls)
    };
    let addresses = listen::<R>(environment, &config.listen_client_urls, servers, tasks).await?;
    Ok(Clients { answers, addresses, tasks: tasks.clone() })
}

/// Converts the keep-alive options. As in etcd, zero means gRPC's default.
fn keep_alive(config: &Config) -> ServerOptions {
    const PING_DISTANCE: Duration = Duration::from_secs(5 * 60);
    let (interval, timeout) = (config.grpc_keepalive_interval, config.grpc_keepalive_timeout);
    let distance = config.grpc_keepalive_min_time;
    let mut options = ServerOptions {
        ping_distance: Some(if distance.is_zero() { PING_DISTANCE } else { distance }),
        ..ServerOptions::default()
    };
    if !interval.is_zero() && !timeout.is_zero() {
        options.keep_alive_interval = interval;
        options.keep_alive_timeout = timeout;
    }
    options
}
