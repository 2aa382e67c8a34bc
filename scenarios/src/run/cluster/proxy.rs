//! Runs `detcd gateway` or `detcd grpc-proxy` on a machine of its own.

use std::sync::Arc;

use detcd_proxy::flags::Command;
use detcd_proxy::{Environment, Proxy};
use sim::cluster::{CLIENT_PORT, proxy_tls_flags};
use sim::{Host, SimRuntime};

use super::config::orders_reads;
use super::members::Members;
use crate::plan::{self, ClusterPlan};

const NAME: &str = "proxy";
const ORDERING: &str = "--experimental-serializable-ordering";

pub(crate) struct RunningProxy {
    pub(crate) host: Host,
    proxy: Proxy<SimRuntime>,
}

impl RunningProxy {
    pub(crate) async fn stop(self) {
        self.host.spawn(self.proxy.stop()).await.expect("the machine runs");
    }
}

/// The faults of the links to clients also affect the proxy's machine.
pub(crate) async fn start(
    members: &Members,
    kind: plan::Proxy,
    plan: &ClusterPlan,
) -> RunningProxy {
    let host = members.links.add_proxy(NAME).host().clone();
    let address = |host: Host| format!("{}:{CLIENT_PORT}", host.ip());
    // The gateway passes TLS through.
    let (scheme, tls) = match plan.tls && kind == plan::Proxy::Grpc {
        true => ("https://", proxy_tls_flags()),
        false => ("", String::new()),
    };
    let endpoint = |member| format!("{scheme}{}", address(members.host(member)));
    let endpoints: Vec<_> = members.all().map(endpoint).collect();
    let command = match kind {
        plan::Proxy::Gateway => "gateway start --retry-delay=2s",
        // The workload's clients ping every two seconds.
        plan::Proxy::Grpc => {
            "grpc-proxy start --grpc-keepalive-min-time=1s --dial-keepalive-time=10s --dial-keepalive-timeout=2s \
             --endpoints-auto-sync-interval=3s"
        }
    };
    let flags = if orders_reads(&members.world, plan) { ORDERING } else { "" };
    let (listen, endpoints) = (address(host.clone()), endpoints.join(","));
    let line = format!("{command} --listen-addr={listen} --endpoints={endpoints} {tls} {flags}");
    let command = Command::parse(line.split_whitespace().map(Into::into));
    let command = command.expect("the command is a proxy").expect("the flags are valid");
    let environment = Environment {
        network: Arc::new(host.network()),
        disk: Arc::new(host.disk().mount()),
        host_name: NAME.to_owned(),
    };
    let started = host.spawn(Proxy::start_in(environment, command)).await;
    RunningProxy { host, proxy: started.expect("the machine runs").expect("the port is free") }
}
