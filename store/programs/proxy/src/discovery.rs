//! Finds the endpoints of a proxy, in DNS or in its flags.

use std::net::SocketAddr;

use detcd_config::Url;
use detcd_runtime::{Network, Runtime, UNIX_PREFIX};
use detcd_tls::Dialer;
use futures_util::FutureExt as _;

use crate::DIAL_LIMIT;
use crate::flags::Addresses;

/// A member, with the priority and the weight of its SRV record.
pub(crate) struct Endpoint {
    pub(crate) url: Url,
    pub(crate) priority: u16,
    pub(crate) weight: u16,
}

/// Returns the discovered endpoints, or else `--endpoints`; never empty. `is_secure` makes `https` the default scheme
/// for `--endpoints`. `verifier` checks the certificates of discovered endpoints.
pub(crate) async fn endpoints<R: Runtime>(
    network: &dyn Network,
    flags: &Addresses,
    is_secure: bool,
    verifier: Option<&Dialer>,
) -> Result<Vec<Endpoint>, String> {
    let mut endpoints = discover::<R>(flags, verifier)
        .await
        .map_err(|problem| format!("--discovery-srv: {problem}"))?;
    if endpoints.is_empty() {
        let scheme = if is_secure { "https://" } else { "http://" };
        for text in &flags.endpoints {
            let scheme = if text.contains("://") { "" } else { scheme };
            let url = Url::parse(&format!("{scheme}{}", text.trim().trim_end_matches('/')));
            let url = url.map_err(|error| format!("--endpoints: {error}"))?;
            endpoints.push(Endpoint { url, priority: 0, weight: 0 });
        }
    }
    for Endpoint { url, .. } in &endpoints {
        if leads_to(network, url, &flags.listen_addr).await {
            return Err(format!("the endpoint {url} is this proxy; change it or --listen-addr"));
        }
    }
    Ok(endpoints)
}

async fn discover<R: Runtime>(
    flags: &Addresses,
    verifier: Option<&Dialer>,
) -> Result<Vec<Endpoint>, String> {
    let mut endpoints = Vec::new();
    if flags.discovery_srv.is_empty() {
        return Ok(endpoints);
    }
    for target in
        detcd_client::srv::clients(&flags.discovery_srv, &flags.discovery_srv_name).await?
    {
        let url = Url::parse(&target.url()).map_err(|error| error.to_string())?;
        if !flags.insecure_discovery
            && let Err(problem) = verify::<R>(&url, verifier).await
        {
            tracing::warn!(%url, "ignoring a discovered endpoint: {problem}");
            continue;
        }
        endpoints.push(Endpoint { url, priority: target.priority, weight: target.weight });
    }
    if endpoints.is_empty() {
        tracing::warn!("no discovered endpoint is left; using --endpoints");
    }
    Ok(endpoints)
}

async fn verify<R: Runtime>(url: &Url, verifier: Option<&Dialer>) -> Result<(), String> {
    if !url.is_secure() {
        return Err("it has no TLS, and --insecure-discovery is not set".to_owned());
    }
    let Some(verifier) = verifier else { return Ok(()) };
    let connected = R::timeout(DIAL_LIMIT, verifier.connect::<R>(url).boxed()).await;
    connected.map_err(|_| "it does not answer")?.map(drop).map_err(|error| error.to_string())
}

/// Whether `url` points back at this proxy's `listen_address`. False if the host cannot be resolved.
pub(crate) async fn leads_to(network: &dyn Network, url: &Url, listen_address: &str) -> bool {
    let own = resolve(network, listen_address).await;
    for target in resolve(network, &url.address()).await {
        let is_wildcard =
            |own: &SocketAddr| own.port() == target.port() && own.ip().is_unspecified();
        // Binding succeeds only if the IP address belongs to this machine.
        let any_port = SocketAddr::new(target.ip(), 0).to_string();
        if own.contains(&target)
            || (own.iter().any(is_wildcard) && network.listen(&any_port).await.is_ok())
        {
            return true;
        }
    }
    false
}

async fn resolve(network: &dyn Network, address: &str) -> Vec<SocketAddr> {
    if let Ok(address) = address.parse() {
        return vec![address];
    }
    let parts = address.rsplit_once(':').filter(|_| !address.starts_with(UNIX_PREFIX));
    let Some((host, Ok(port))) = parts.map(|(host, port)| (host, port.parse())) else {
        return Vec::new();
    };
    let ips = network.addresses_of(host).await.unwrap_or_default();
    ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect()
}
