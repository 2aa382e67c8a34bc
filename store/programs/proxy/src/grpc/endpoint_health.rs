//! Background tasks that health-check the current endpoint and sync the endpoint list.

use std::sync::Arc;
use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::{MemberListRequest, MemberListResponse, RangeRequest};
use detcd_budget::Charge;
use detcd_config::Url;
use detcd_runtime::Runtime;
use futures_util::FutureExt as _;
use tonic::Status;

use super::caller::Caller;
use super::codec::encode;
use super::link::{Failure, Link};
use super::methods;
use super::upstream::Upstream;
use crate::discovery;

const PROBE_PAUSE: Duration = Duration::from_secs(2);
const PROBE_LIMIT: Duration = Duration::from_secs(5);

/// Health-checks the member with a linearizable read. A rejection for missing credentials counts as healthy.
pub(super) async fn probe<R: Runtime>(link: Arc<Link>) -> Result<(), Failure> {
    let request = RangeRequest { count_only: true, ..RangeRequest::key("health") };
    let caller = Caller::WITH_LEADER;
    let answer = R::timeout(
        PROBE_LIMIT,
        link.calls
            .unary(methods::RANGE, &caller, |_| Ok(Charge::default()), encode(&request))
            .boxed(),
    )
    .await;
    match answer.map_err(|_| Failure::Refused(Error::Timeout.into()))? {
        Err(Failure::Refused(status)) if needs_user(&status) => Ok(()),
        answer => answer.map(drop),
    }
}

fn needs_user(status: &Status) -> bool {
    matches!(Error::from_status(status), Some(Error::UserEmpty | Error::PermissionDenied))
}

/// Periodically probes the current member, and fails over if it is unhealthy and there is another endpoint. A frozen or
/// partitioned member keeps its connections open, so its watches would otherwise stall unnoticed.
pub(super) async fn leave_unhealthy<R: Runtime>(upstream: Arc<Upstream<R>>) {
    loop {
        if let Ok(link) = upstream.link().await
            && upstream.endpoints().iter().any(|url| *url != link.url)
            && let Err(failure) = probe::<R>(link.clone()).await
        {
            tracing::warn!(url = %link.url, "leaving endpoint: {}", Status::from(failure).message());
            link.abandoned.stop();
        }
        R::sleep(PROBE_PAUSE).await;
    }
}

pub(super) async fn sync_endpoints<R: Runtime>(
    upstream: Arc<Upstream<R>>,
    interval: Duration,
    own_address: String,
) {
    loop {
        R::sleep(interval).await;
        match client_urls(&upstream, &own_address).await {
            Ok(urls) if urls.is_empty() => {
                tracing::warn!("no member advertises a usable client URL")
            }
            Ok(urls) => upstream.set_endpoints(urls),
            Err(status) => tracing::warn!("cannot update the endpoints: {}", status.message()),
        }
    }
}

async fn client_urls<R: Runtime>(
    upstream: &Upstream<R>,
    own_address: &str,
) -> Result<Vec<Url>, Status> {
    let request = MemberListRequest { linearizable: true };
    let list: MemberListResponse =
        upstream.ask(methods::MEMBER_LIST, &Caller::default(), &request).await?;
    let needs_tls = upstream.endpoints().iter().all(Url::is_secure);
    let mut urls = Vec::new();
    for member in list.members {
        for url in member.client_ur_ls {
            if !member.is_learner
                && let Ok(url) = Url::parse(&url)
                && (url.is_secure() || !needs_tls)
                && !discovery::leads_to(upstream.connector.dialer.network(), &url, own_address)
                    .await
            {
                urls.push(url);
            }
        }
    }
    Ok(urls)
}
