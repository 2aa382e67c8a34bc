//! The TCP gateway and the gRPC proxy.
//!
//! Both proxies are ordinary clients of a detcd or etcd cluster, and must not depend on a member's internals.

mod discovery;
pub mod flags;
mod gateway;
mod grpc;
mod tls;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use detcd_runtime::tasks::Tasks;
use detcd_runtime::tokio::{ReadOnlyDirectory, TcpNetwork, TokioRuntime};
use detcd_runtime::{Disk, Network, Runtime};
use futures_util::future::BoxFuture;

use self::flags::Command;

/// Time limit for one attempt to connect to a member.
const DIAL_LIMIT: Duration = Duration::from_secs(5);
/// How long a stopping proxy waits for running calls.
const STOP_LIMIT: Duration = Duration::from_secs(5);

/// The machine on which a proxy runs.
pub struct Environment {
    pub network: Arc<dyn Network>,
    /// The source of certificate files.
    pub disk: Arc<dyn Disk>,
    /// The name under which the gRPC proxy lists itself as a member.
    pub host_name: String,
}

/// A running proxy. Its addresses are the bound ones, with port 0 resolved.
pub struct Proxy<R = TokioRuntime> {
    pub address: String,
    pub metrics_address: Option<String>,
    tasks: Tasks<R>,
}

impl Proxy {
    /// Starts a proxy on the current tokio runtime. The cluster need not be reachable.
    pub fn start(command: Command) -> BoxFuture<'static, Result<Self, String>> {
        let environment = Environment {
            network: Arc::new(TcpNetwork),
            disk: Arc::new(ReadOnlyDirectory::new(".".as_ref())),
            host_name: dns_lookup::get_hostname().unwrap_or_default(),
        };
        Self::start_in(environment, command)
    }
}

impl<R: Runtime> Proxy<R> {
    /// Like [`Proxy::start`], on any runtime. Only `--discovery-srv` needs tokio.
    pub fn start_in(
        environment: Environment,
        command: Command,
    ) -> BoxFuture<'static, Result<Self, String>> {
        match command {
            Command::Gateway(flags) => Box::pin(gateway::start(environment, flags)),
            Command::GrpcProxy(flags) => Box::pin(grpc::start(environment, *flags)),
        }
    }

    pub async fn stop(self) {
        if !self.tasks.end(STOP_LIMIT).await {
            tracing::warn!("stopping although calls are still running");
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
