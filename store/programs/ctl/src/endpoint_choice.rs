//! Chooses the endpoint for a session.

use std::time::Duration;

use detcd_api::health::HealthCheckRequest;
use detcd_api::{Client, Error};
use detcd_client::failover::{Candidate, dial_round};
use detcd_runtime::tokio::TokioRuntime;
use detcd_transport::Channel;
use http::Uri;
use openraft_rt::AsyncRuntime as _;
use tonic::Request;
use tonic::metadata::MetadataValue;

use crate::failure::{Failure, Result, TIME_IS_UP};
use crate::transport::Transport;

/// Pause between two rounds of attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// The head start of an endpoint over the next one.
const HEAD_START: Duration = Duration::from_millis(50);
/// Time limit for the health check of an endpoint.
const CHECK_LIMIT: Duration = Duration::from_secs(1);

/// The position of an endpoint, its channel, and the origin of its requests.
type Reached = (usize, (Channel, Uri));

/// Connects to one of the endpoints. Prefers earlier ones, and voters that know a leader.
pub(crate) async fn connect_to_any(
    endpoints: &[String],
    limit: Duration,
    transport: &Transport,
) -> Result<Reached> {
    let mut problems = vec![format!("no answer from {}", endpoints.join(", "))];
    let attempts = async {
        let mut told = false;
        loop {
            match round(endpoints, transport).await {
                Ok(reached) => return reached,
                Err(reasons) => problems = reasons,
            }
            // Print the connection errors as warnings, and only once, because a retry may still succeed.
            if !told {
                problems.iter().for_each(|reason| notice!("Warning: {reason}"));
            }
            told = true;
            TokioRuntime::sleep(PAUSE).await;
        }
    };
    let connected = TokioRuntime::timeout(limit, attempts).await;
    connected.map_err(|_| {
        let problems = problems.join("; ");
        Failure::error(format!("{TIME_IS_UP}: {problems}; --endpoints sets the addresses"))
    })
}

async fn round(endpoints: &[String], transport: &Transport) -> Result<Reached, Vec<String>> {
    let attempts = (0..endpoints.len()).map(|at| async move {
        let connection = transport.connect(&endpoints[at]).await?;
        let is_good = endpoints.len() == 1 || serves(&connection).await;
        Ok(if is_good {
            Candidate::Good((at, connection))
        } else {
            Candidate::Fallback((at, connection))
        })
    });
    dial_round::<TokioRuntime, _>(attempts.collect(), Some(HEAD_START)).await
}

/// Asks with a health check, which needs neither a login nor a quorum.
async fn serves((channel, origin): &(Channel, Uri)) -> bool {
    let mut request = Request::new(HealthCheckRequest::default());
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    let mut health = Client::new(channel.clone(), origin.clone()).health();
    match TokioRuntime::timeout(CHECK_LIMIT, health.check(request)).await {
        Ok(Ok(_)) => true,
        Ok(Err(status)) => {
            status.code() != tonic::Code::Unavailable
                && Error::from_status(&status) != Some(Error::NotSupportedForLearner)
        }
        Err(_) => false,
    }
}
