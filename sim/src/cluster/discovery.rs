//! Runs the discovery service, through which the initial members of a cluster find each other. The service is a
//! separate cluster with one member.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::PutRequest;
use detcd_node::config::{Config, Discovery};
use detcd_node::grpc;
use detcd_node::node::{self, Environment};
use detcd_node::observer::NoObserver;
use openraft_rt::AsyncRuntime;
use tokio::sync::SetOnce;

use super::client::KEEP_ALIVE;
use super::{CLIENT_PORT, ClusterConfig, place};
use crate::network::HostNetwork;
use crate::process::{Host, Surroundings, World};
use crate::runtime::SimRuntime;

const IP: &str = "10.0.2.1";
const RETRY: Duration = Duration::from_millis(100);

#[derive(Debug, Clone)]
pub struct DiscoveryService {
    host: Host,
    token: String,
    has_size: Arc<SetOnce<()>>,
}

impl DiscoveryService {
    pub(super) fn boot(world: &World, cluster: &ClusterConfig) -> Self {
        let host = world.host("discovery", IP);
        // Uses the cluster token as the discovery token, so that the members get the same ids as without discovery.
        let token = cluster.member.initial_cluster_token.clone();
        let size = PutRequest {
            key: format!("/_etcd/registry/{token}/_config/size").into(),
            value: cluster.members.to_string().into(),
            ..PutRequest::default()
        };
        let has_size = Arc::new(SetOnce::new());
        let sender = has_size.clone();
        host.start(move |around| serve(around, size.clone(), sender.clone()));
        Self { host, token, has_size }
    }

    pub fn host(&self) -> &Host {
        &self.host
    }

    /// Waits until the cluster size is stored in the service. A member that began discovery earlier would fail to
    /// start.
    pub async fn prepared(&self) {
        self.has_size.wait().await;
    }

    /// Configures an initial member to find its peers through this service instead of `initial_cluster`.
    pub(super) fn refer(&self, founder: Config) -> Config {
        let endpoints = vec![format!("http://{IP}:{CLIENT_PORT}")];
        let discovery = Discovery { endpoints, token: self.token.clone(), ..Discovery::default() };
        Config { discovery, initial_cluster: String::new(), ..founder }
    }
}

async fn serve(around: Surroundings, size: PutRequest, has_size: Arc<SetOnce<()>>) {
    let environment = Environment {
        network: Arc::new(around.network.clone()),
        disk: Arc::new(around.disk),
        observer: Arc::new(NoObserver),
    };
    let config = place(&ClusterConfig::default(), 0, IP);
    let node = node::start::<SimRuntime>(config, environment).await.expect("its disk is intact");
    if !has_size.initialized() {
        while !put(&around.network, size.clone()).await {
            SimRuntime::sleep(RETRY).await;
        }
        has_size.set(()).expect("one process runs at a time");
    }
    node.ended().await;
}

/// Returns whether the write was acknowledged.
async fn put(network: &HostNetwork, request: PutRequest) -> bool {
    let address = format!("{IP}:{CLIENT_PORT}");
    let Ok(channel) = grpc::connect::<SimRuntime>(network, &address, KEEP_ALIVE).await else {
        return false;
    };
    Client::new(channel, http::Uri::from_static("http://discovery")).kv().put(request).await.is_ok()
}
