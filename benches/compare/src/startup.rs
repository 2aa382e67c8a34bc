//! Starts a cluster and waits until it serves requests.

use std::future::ready;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::time::{sleep, timeout};

use crate::certificates::ClientTls;
use crate::connection::Connection;
use crate::failure::Result;
use crate::process::Servers;

/// 256 GiB, which holds two versions of 100 GB.
pub(crate) const QUOTA_FLAG: &str = "--quota-backend-bytes=274877906944";
const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// A read that arrives before the first election can hang. After this time, another attempt starts beside it.
const OVERLAP_AFTER: Duration = Duration::from_millis(20);
const ATTEMPT_LIMIT: Duration = Duration::from_secs(1);

pub(crate) async fn start(servers: Servers) -> Result<Servers> {
    let mut servers = servers.with_flag(QUOTA_FLAG);
    servers.spawn()?;
    let outcome = wait_until_ready(&mut servers).await;
    outcome.map_err(|error| format!("{error}{}", servers.log_tails()))?;
    Ok(servers)
}

/// Waits until every member serves a linearizable read. Fails if a member exits.
pub(crate) async fn wait_until_ready(servers: &mut Servers) -> Result<()> {
    let tls = servers.tls().cloned();
    wait_until_serving(&servers.endpoints(), tls.as_ref(), || match servers.exited()? {
        Some((member, status)) => Err(format!("a member ended with {status} (m{member})").into()),
        None => Ok(()),
    })
    .await
}

/// Waits until every endpoint serves a linearizable read, or until `check` fails between two attempts.
pub(crate) async fn wait_until_serving(
    endpoints: &[String],
    tls: Option<&ClientTls>,
    mut check: impl FnMut() -> Result<()>,
) -> Result<()> {
    for endpoint in endpoints {
        let read = async || Connection::open_with(endpoint, tls).await?.revision().await;
        let mut attempts = FuturesUnordered::new();
        loop {
            attempts.push(timeout(ATTEMPT_LIMIT, read()));
            let mut successes =
                attempts.by_ref().filter(|outcome| ready(matches!(outcome, Ok(Ok(_)))));
            if let Ok(Some(_)) = timeout(OVERLAP_AFTER, successes.next()).await {
                break;
            }
            check()?;
            sleep(RETRY_INTERVAL).await;
        }
    }
    Ok(())
}
