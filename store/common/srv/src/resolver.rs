//! Decides which names are looked up, and at which name servers.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use resolv_conf::Config;
use simple_dns::rdata::{RData, SRV};
use simple_dns::{Name, TYPE};

use crate::target::{self, Target};
use crate::{cluster, exchange};

const CONFIG_FILE: &str = "/etc/resolv.conf";
/// Environment variable with a name server as `ip:port`. Overrides [`CONFIG_FILE`], which allows only port 53.
const SERVER_VARIABLE: &str = "DETCD_DNS_SERVER";

#[derive(Debug, Clone)]
pub struct Resolver {
    servers: Vec<SocketAddr>,
    config: Config,
}

impl Resolver {
    /// Uses the server in the variable `DETCD_DNS_SERVER`, or else `/etc/resolv.conf`.
    pub fn system() -> Result<Self, String> {
        if let Ok(server) = std::env::var(SERVER_VARIABLE) {
            let parsed = server.parse().map_err(|_| {
                format!("{SERVER_VARIABLE}: {server:?} does not have the form \"ip:port\"")
            })?;
            return Ok(Self::at(vec![parsed]));
        }
        let text = match std::fs::read(CONFIG_FILE) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read.map_err(|error| format!("{CONFIG_FILE}: {error}"))?,
        };
        Ok(Self::configured(&text))
    }

    /// Creates a resolver that queries `servers` in order, without search domains.
    pub fn at(servers: Vec<SocketAddr>) -> Self {
        Self { servers, config: Config::new() }
    }

    fn configured(text: &[u8]) -> Self {
        // Like libc, ignore lines that cannot be parsed.
        let (config, _) = Config::parse_with_errors(text);
        let servers = config.get_nameservers_or_local().into_iter();
        Self { servers: servers.map(|ip| SocketAddr::new(ip.into(), 53)).collect(), config }
    }

    /// The endpoints for clients, secure ones first. Fails if there are none. `service_name` may be empty.
    pub async fn clients(&self, domain: &str, service_name: &str) -> Result<Vec<Target>, String> {
        self.targets("etcd-client", domain, service_name).await
    }

    /// Builds the value of `--initial-cluster`. Records that resolve to one of `advertised_peer_urls` are named
    /// `member_name`; the others are named 0, 1, and so on.
    pub async fn initial_cluster(
        &self,
        domain: &str,
        service_name: &str,
        member_name: &str,
        advertised_peer_urls: &[String],
    ) -> Result<String, String> {
        let targets = self.targets("etcd-server", domain, service_name).await?;
        cluster::name_members(&targets, member_name, advertised_peer_urls).await
    }

    async fn targets(
        &self,
        service: &str,
        domain: &str,
        service_name: &str,
    ) -> Result<Vec<Target>, String> {
        let dash = if service_name.is_empty() { "" } else { "-" };
        let (mut targets, mut problems) = (Vec::new(), Vec::new());
        for (ssl, is_secure) in [("-ssl", true), ("", false)] {
            let name = format!("_{service}{ssl}{dash}{service_name}._tcp.{domain}");
            match self.lookup(&name).await {
                Err(problem) => problems.push(format!("{name}: {problem}")),
                Ok(records) => {
                    let first = targets.len();
                    targets.extend(records.into_iter().map(
                        |SRV { priority, weight, port, target }| Target {
                            address: format!("{target}:{port}"),
                            is_secure,
                            priority,
                            weight,
                        },
                    ));
                    target::sort(&mut targets[first..]);
                }
            }
        }
        if targets.is_empty() {
            return Err(format!("dns lookup errors: {}", problems.join(" and ")));
        }
        Ok(targets)
    }

    async fn lookup(&self, name: &str) -> Result<Vec<SRV<'static>>, String> {
        let mut problem = "no SRV records".to_owned();
        for candidate in self.candidates(name) {
            match self.ask_any(&candidate, TYPE::SRV).await.map(services) {
                Ok(records) if records.is_empty() => {}
                Ok(records) => return Ok(records),
                Err(failure) => problem = failure,
            }
        }
        Err(problem)
    }

    /// The names to query: `name` itself and `name` under each search domain, ordered by resolv.conf's `ndots` rule.
    fn candidates(&self, name: &str) -> Vec<String> {
        if let Some(absolute) = name.strip_suffix('.') {
            return vec![absolute.to_owned()];
        }
        let domains = self.config.get_last_search_or_domain();
        let mut names: Vec<_> = domains.map(|domain| format!("{name}.{domain}")).collect();
        let is_first = name.matches('.').count() >= self.config.ndots as usize;
        names.insert(if is_first { 0 } else { names.len() }, name.to_owned());
        names
    }

    pub(crate) async fn ask_any(
        &self,
        name: &str,
        kind: TYPE,
    ) -> Result<Vec<RData<'static>>, String> {
        let name = Name::new(name.trim_end_matches('.')).map_err(|_| "not a valid domain name")?;
        let limit = Duration::from_secs(self.config.timeout.clamp(1, 30).into());
        let mut problem = "no name server".to_owned();
        for _ in 0..self.config.attempts.clamp(1, 5) {
            for server in &self.servers {
                problem =
                    match tokio::time::timeout(limit, exchange::ask(*server, &name, kind)).await {
                        Ok(Ok(records)) => return Ok(records),
                        Ok(Err(error)) => format!("{server}: {error}"),
                        Err(_) => format!("{server} does not answer"),
                    };
            }
        }
        Err(problem)
    }
}

fn services(records: Vec<RData<'static>>) -> Vec<SRV<'static>> {
    let services = records.into_iter().filter_map(|record| match record {
        // `is_host` also drops the target ".", which means that the domain does not offer the service.
        RData::SRV(srv) if is_host(&srv.target.to_string()) => Some(srv),
        _ => None,
    });
    services.collect()
}

/// Whether `name` is a plain host name. DNS allows any byte, but targets end up in URLs and comma-separated lists.
fn is_host(name: &str) -> bool {
    !name.trim_matches('.').is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_below_ndots_try_the_search_domains_first() {
        let resolver =
            Resolver::configured(b"nameserver 192.0.2.1\nnonsense\nsearch x y\noptions ndots:2\n");
        assert_eq!(resolver.servers, ["192.0.2.1:53".parse().unwrap()]);
        assert_eq!(resolver.candidates("a.b"), ["a.b.x", "a.b.y", "a.b"]);
        assert_eq!(resolver.candidates("a.b.c"), ["a.b.c", "a.b.c.x", "a.b.c.y"]);
        assert_eq!(resolver.candidates("a.b."), ["a.b"]);
    }
}
