//! Takes the endpoints from DNS SRV records.

use crate::cli::Global;
use crate::failure::{Failure, Result};

/// Returns `global` with its endpoints replaced by the discovered ones. As in etcdctl, keeps `--endpoints` if all
/// records are rejected as insecure.
pub async fn with_endpoints(global: &Global) -> Result<Global> {
    let mut endpoints = Vec::new();
    if !global.discovery_srv.is_empty() {
        let found =
            detcd_client::srv::clients(&global.discovery_srv, &global.discovery_srv_name).await;
        for target in found.map_err(Failure::error)? {
            if target.is_secure || global.insecure_discovery {
                endpoints.push(target.url());
            } else {
                notice!("ignoring discovered insecure endpoint {:?}", target.url());
            }
        }
    }
    let global = global.clone();
    Ok(if endpoints.is_empty() { global } else { Global { endpoints, ..global } })
}
