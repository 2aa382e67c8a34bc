//! The TCP gateway and the gRPC proxy.
//!
//! Both proxies are ordinary clients of a detcd or etcd cluster, and must not depend on a member's internals.

#![expect(clippy::disallowed_methods, reason = "the proxies never run in the simulator")]

mod discovery;
pub mod flags;
mod gateway;
mod grpc;
mod tls;

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use detcd_runtime::tokio::TokioRuntime;
use futures_util::future::BoxFuture;

use self::flags::Command;

type Tasks = detcd_runtime::tasks::Tasks<TokioRuntime>;

/// Time limit for one attempt to connect to a member.
const DIAL_LIMIT: Duration = Duration::from_secs(5);
/// How long a stopping proxy waits for running calls.
const STOP_LIMIT: Duration = Duration::from_secs(5);

/// A running proxy. Its addresses are the bound ones, with port 0 resolved.
pub struct Proxy {
    pub address: String,
    pub metrics_address: Option<String>,
    tasks: Tasks,
}

impl Proxy {
    /// Starts a proxy on the current tokio runtime. The cluster need not be reachable.
    pub fn start(command: Command) -> BoxFuture<'static, Result<Self, String>> {
        match command {
            Command::Gateway(flags) => Box::pin(gateway::start(flags)),
            Command::GrpcProxy(flags) => Box::pin(grpc::start(*flags)),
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
