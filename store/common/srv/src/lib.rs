//! Finds the members of a cluster in DNS SRV records, under the names that etcd uses. Also finds all names of
//! an address.
//!
//! This package only returns addresses and names, and must not depend on how its callers use them.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these lookups never run in the simulator"
)]

mod cluster;
mod exchange;
mod resolver;
mod reverse;
mod target;

pub use self::resolver::Resolver;
pub use self::reverse::names_of;
pub use self::target::Target;

/// [`Resolver::clients`] with the resolver of this machine.
pub async fn clients(domain: &str, service_name: &str) -> Result<Vec<Target>, String> {
    Resolver::system()?.clients(domain, service_name).await
}

/// [`Resolver::initial_cluster`] with the resolver of this machine.
pub async fn initial_cluster(
    domain: &str,
    service_name: &str,
    member_name: &str,
    advertised_peer_urls: &[String],
) -> Result<String, String> {
    Resolver::system()?
        .initial_cluster(domain, service_name, member_name, advertised_peer_urls)
        .await
}
