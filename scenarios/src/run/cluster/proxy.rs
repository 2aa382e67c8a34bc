//! Runs `detcd gateway` or `detcd grpc-proxy` on a machine of its own.

use std::sync::Arc;

use detcd_proxy::flags::Command;
use detcd_proxy::{Environment, Proxy};
use sim::cluster::{CLIENT_PORT, proxy_tls_flags};
use sim::{Host, SimRuntime};

use super::members::Members;
use crate::plan;

pub(crate) struct RunningProxy {
    pub(crate) host: Host,
    proxy: Proxy<SimRuntime>,
}

impl RunningProxy {
    pub(crate) async fn stop(self) {
        self.host.spawn(self.proxy.stop()).await.expect("the machine runs");
    }
}

/// Starts a proxy with further `flags`. The faults of the links to clients also affect its machine.
pub(crate) async fn start(
    members: &Members,
    kind: plan::Proxy,
    uses_tls: bool,
    name: &str,
    flags: &str,
) -> RunningProxy {
    let host = members.links.add_proxy(name).host().clone();
    let address = |host: Host| format!("{}:{CLIENT_PORT}", host.ip());
    // The gateway passes TLS through.
    let (scheme, tls) = match uses_tls && kind == plan::Proxy::Grpc {
        true => ("https://", proxy_tls_flags()),
        false => ("", String::new()),
    };
    let endpoint = |member| format!("{scheme}{}", address(members.host(member)));
    let endpoints: Vec<_> = members.all().map(endpoint).collect();
    let command = match kind {
        plan::Proxy::Gateway => "gateway start --retry-delay=2s",
        // The workload's clients ping every two seconds.
        plan::Proxy::Grpc => {
            "grpc-proxy start --grpc-keepalive-min-time=1s --dial-keepalive-time=10s --dial-keepalive-timeout=2s"
        }
    };
    let (listen, endpoints) = (address(host.clone()), endpoints.join(","));
    let line = format!("{command} --listen-addr={listen} --endpoints={endpoints} {tls} {flags}");
    let command = Command::parse(line.split_whitespace().map(Into::into));
    let command = command.expect("the command is a proxy").expect("the flags are valid");
    let environment = Environment {
        network: Arc::new(host.network()),
        disk: Arc::new(host.disk().mount()),
        host_name: name.to_owned(),
    };
    let started = host.spawn(Proxy::start_in(environment, command)).await;
    RunningProxy { host, proxy: started.expect("the machine runs").expect("the port is free") }
}
