//! The client API: etcd's gRPC services and plain HTTP.
//!
//! Pure functions validate each request and convert it to a command. The [`Replica`] executes the command, and the
//! outcome is converted to a response. Raft and the storage are reached only through the replica, and `detcd-transport`
//! provides the transport.

mod abandoned;
mod admission;
mod auth;
mod call;
mod call_metrics;
mod client_limits;
mod cluster;
mod concurrency;
mod console;
mod cors;
mod debug_vars;
mod demand;
mod duplicate_keys;
mod error_mapping;
mod error_texts;
mod fence;
mod gateway;
mod grpc_health;
mod guard;
mod gzip;
mod header;
mod health_checks;
mod http;
mod identity;
mod kv;
mod lease;
mod lists;
mod maintenance;
mod message_counter;
mod metrics;
mod monitor;
mod paths;
mod peer_metrics;
mod prefixes;
mod range_reply;
mod range_stream;
mod request_cost;
mod router;
mod services;
mod slow_requests;
mod starting;
mod txn_reply;
mod validate;

use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use detcd_config::Config;
use detcd_raft::observer::Observer;
use detcd_replica::Replica;
use detcd_runtime::Runtime;
use detcd_runtime::tasks::Tasks;
use detcd_telemetry::meter::Meter;
use detcd_watch::WatchService;

use self::auth::AuthService;
use self::call_metrics::CallMetrics;
use self::cluster::ClusterService;
use self::concurrency::{ElectionService, LockService};
use self::cors::CorsPolicy;
use self::grpc_health::HealthService;
use self::kv::KvService;
use self::lease::LeaseService;
use self::maintenance::MaintenanceService;
use self::monitor::Monitor;
use self::router::Frontend;
use self::services::Services;
use crate::gateway::Gateway;

pub use self::prefixes::Grouping;
pub use self::router::ApiRouter;
pub use self::starting::{MonitorPages, until_started};
pub use self::validate::Limits;

type RpcResult<T> = Result<tonic::Response<T>, tonic::Status>;

/// Returns the HTTP-only handler for `--listen-metrics-urls`. `meters` supplies the WAL and watch metrics,
/// because `replica` has no access to them.
pub fn pages<R: Runtime>(
    replica: Replica<R>,
    meters: &[&dyn Meter],
    observer: Arc<dyn Observer>,
) -> ApiRouter<R> {
    let state = replica.state();
    let known: [&dyn Meter; 4] =
        [state.meter(), state.storage().meter(), replica.meter(), replica.peers().meters()];
    let meters = [meters, &known].concat();
    let monitor = Monitor::new(CallMetrics::new(&replica.config()), &meters);
    ApiRouter::new(replica, monitor, observer)
}

/// Extends `pages` with the gRPC services and the gateway, for the client URLs. Lock and election calls run in `tasks`,
/// because they must finish even if the client disconnects.
pub fn answers<R: Runtime>(
    pages: ApiRouter<R>,
    replica: Replica<R>,
    watch: WatchService<R>,
    config: &Config,
    tasks: &Tasks<R>,
) -> ApiRouter<R> {
    let reads = Arc::new(prefixes::Reads::default());
    let usage = prefixes::page(replica.clone(), watch.hub.clone(), Arc::clone(&reads));
    let pages = pages.with_page("/debug/prefixes", usage);
    let monitor = Arc::clone(&pages.monitor);
    monitor.serves_clients.store(true, Ordering::Relaxed);
    if config.enable_console {
        let (history, replica, monitor) = (pages.history.clone(), replica.clone(), monitor.clone());
        tasks.until_stop(async move { history.record(&replica, &monitor).await });
    }
    let kv = KvService::new(replica.clone(), reads, Arc::clone(&monitor.limits));
    let lease = LeaseService::new(replica.clone(), tasks.stop().clone());
    let parts = (kv.clone(), lease.clone(), watch.clone());
    let client = concurrency::Client::new(replica.clone(), parts, tasks.clone());
    let services = Services(vec![
        services::kv(kv),
        services::watch(watch),
        services::lease(lease),
        services::cluster(ClusterService::new(replica.clone())),
        services::maintenance(MaintenanceService::new(replica.clone(), &monitor)),
        services::health(HealthService),
        services::auth(AuthService::new(replica)),
        services::lock(LockService::new(client.clone())),
        services::election(ElectionService::new(client)),
    ]);
    let front = Frontend {
        access: CorsPolicy::new(&config.cors, &config.host_whitelist),
        gateway: config.enable_grpc_gateway.then(Gateway::default),
        extended: OnceLock::new(),
    };
    pages.with(services, front)
}

#[deprecated(note = "use `ApiRouter`")]
pub type Answers<R> = ApiRouter<R>;
