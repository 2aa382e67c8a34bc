//! The closed-loop load of `benches-compare`, and a typed client for other measurements.

use std::time::Duration;

pub use benches_compare::endpoint::load::*;
use detcd_api::Client;
use detcd_node::grpc::{self, Channel, ChannelError, KeepAlive};
use detcd_node::runtime::tokio::{TcpNetwork, TokioRuntime};

/// Connects to `endpoint`, given as `host:port`.
pub async fn connect(endpoint: &str) -> Result<Client<Channel>, ChannelError> {
    // Frequent pings could disturb a measurement.
    let minute = Duration::from_secs(60);
    let keep_alive = KeepAlive { interval: minute, timeout: minute, while_idle: false };
    let channel = grpc::connect::<TokioRuntime>(&TcpNetwork, endpoint, keep_alive).await?;
    Ok(Client::new(channel, http::Uri::from_static("http://etcd")))
}
