//! Turns SRV records into a member list.

use std::net::SocketAddr;

use tokio::net::lookup_host;

use crate::target::Target;

pub(crate) async fn name_members(
    targets: &[Target],
    member_name: &str,
    advertised: &[String],
) -> Result<String, String> {
    let mut own = Vec::new();
    for url in advertised {
        let address = url.split_once("://").map_or(url.as_str(), |(_, address)| address);
        own.push((url, resolve(address).await?));
    }
    let mut numbers =
        (0_usize..).map(|number| number.to_string()).filter(|name| name != member_name);
    let (mut members, mut problems) = (Vec::new(), Vec::new());
    for target in targets {
        match is_own(target, &own).await {
            Ok(true) => members.push((member_name.to_owned(), target.url())),
            Ok(false) => members.extend(numbers.next().map(|name| (name, target.url()))),
            Err(problem) => {
                tracing::warn!("ignoring an SRV record: {problem}");
                problems.push(problem);
            }
        }
    }
    if !members.iter().any(|(name, _)| name == member_name) {
        problems.push("a record must have the address of --initial-advertise-peer-urls".to_owned());
        let problems = problems.join("; ");
        return Err(format!(
            "cannot find local etcd member {member_name:?} in SRV records: {problems}"
        ));
    }
    let members: Vec<_> = members.iter().map(|(name, url)| format!("{name}={url}")).collect();
    Ok(members.join(","))
}

/// Whether `target` is this member. `own` pairs each advertised peer URL with its resolved addresses.
async fn is_own(target: &Target, own: &[(&String, Vec<SocketAddr>)]) -> Result<bool, String> {
    let addresses = resolve(&target.address).await?;
    match own.iter().find(|(_, own)| own.iter().any(|own| addresses.contains(own))) {
        Some((url, _)) if url.starts_with("https:") != target.is_secure => {
            Err(format!("{} has another scheme than the advertised {url}", target.url()))
        }
        found => Ok(found.is_some()),
    }
}

async fn resolve(address: &str) -> Result<Vec<SocketAddr>, String> {
    let found = lookup_host(address).await;
    Ok(found.map_err(|error| format!("cannot resolve {address}: {error}"))?.collect())
}
