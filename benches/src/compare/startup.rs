//! Starts a cluster and waits until it serves requests.

use std::path::Path;
use std::time::Duration;

use super::connection::Connection;
use crate::failure::Result;
use crate::process::{Program, Servers};

/// 64 GiB. The default quota of 2 GiB is too small for ten million keys.
pub(super) const QUOTA_FLAG: &str = "--quota-backend-bytes=68719476736";
const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// A read that arrives before the first election can hang until its timeout, so each attempt ends after this time.
const ATTEMPT_LIMIT: Duration = Duration::from_secs(1);

pub(super) async fn start(program: &Program, members: usize, folder: &Path) -> Result<Servers> {
    let mut servers = Servers::new(program, members, folder)?.with_flag(QUOTA_FLAG);
    servers.spawn()?;
    wait_until_ready(&mut servers).await?;
    Ok(servers)
}

/// Waits until every member serves a linearizable read. Fails if a member exits.
pub(super) async fn wait_until_ready(servers: &mut Servers) -> Result<()> {
    for endpoint in servers.endpoints() {
        let read = async || Connection::open(&endpoint).await?.revision().await;
        while !matches!(tokio::time::timeout(ATTEMPT_LIMIT, read()).await, Ok(Ok(_))) {
            if let Some((member, status)) = servers.exited()? {
                let line = servers.last_log_line(member);
                return Err(format!("a member ended with {status}: {line}").into());
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
    Ok(())
}
