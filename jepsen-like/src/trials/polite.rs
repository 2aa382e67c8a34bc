//! Measures what a well-behaved client experiences beside a careless one on the same member.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use jepsen_like::history::{Blob, LeaseId, LeaseRequest, LeaseResponse, Request, Response};
use jepsen_like::workload::StopSign;
use tokio::time::{Instant, sleep};

use super::Careless;
use super::clients::{Clients, PATIENCE, eventually, get, put};

const PACE: Duration = Duration::from_millis(40);
/// The shortest TTL with the default election timeout.
const TTL_SECONDS: i64 = 2;

#[derive(Debug, Default)]
pub(crate) struct Experience {
    careless_calls: u64,
    latencies: Vec<Duration>,
    errors: u64,
    elections: u64,
    expired_leases: u64,
}

impl Experience {
    /// Adds one careless period.
    pub(crate) async fn measure(
        &mut self,
        careless: Careless,
        clients: &Clients,
        member: usize,
    ) -> Result<(), String> {
        let term = clients.term(member).await?;
        let lease = grant(clients, member).await?;
        let stop = StopSign::default();
        let load = async {
            let accepted = careless.run(clients, member).await;
            stop.raise();
            accepted
        };
        let (accepted, ()) = tokio::join!(load, self.work(clients, member, lease, &stop));
        self.careless_calls += accepted?;
        self.elections += clients.term(member).await?.saturating_sub(term);
        Ok(())
    }

    async fn work(&mut self, clients: &Clients, member: usize, id: LeaseId, stop: &StopSign) {
        let (mut session, key) = (clients.session(), Blob::from("calm"));
        let mut has_expired = false;
        while !stop.is_raised() {
            let value = Blob::from(format!("calm {}", clients.recorder.new_op()).as_str());
            for request in
                [put(&key, value), get(&key), Request::Lease(LeaseRequest::KeepAlive { id })]
            {
                let began = Instant::now();
                match session.call(member, request, PATIENCE).await {
                    None => self.errors += 1,
                    Some(Response::Lease(LeaseResponse::KeepAlive { ttl: 0, .. })) => {
                        has_expired = true
                    }
                    Some(_) => {}
                }
                self.latencies.push(began.elapsed());
                sleep(PACE).await;
            }
        }
        self.expired_leases += u64::from(has_expired);
    }
}

async fn grant(clients: &Clients, member: usize) -> Result<LeaseId, String> {
    eventually(&format!("member {member} grants no lease"), async || {
        let request = Request::Lease(LeaseRequest::Grant { id: 0, ttl: TTL_SECONDS });
        let response = clients.session().call(member, request, PATIENCE).await?;
        let Response::Lease(LeaseResponse::Grant { id, .. }) = response else { return None };
        // The other clients revoke leases that they know.
        clients.recorder.knowledge(|known| known.leases.retain(|lease| *lease != id));
        Some(id)
    })
    .await
}

impl Display for Experience {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let Self { careless_calls, latencies, errors, elections, expired_leases } = self;
        write!(
            out,
            "{} requests beside {careless_calls} careless calls; {}; {errors} errors, {elections} elections, \
             {expired_leases} expired leases",
            latencies.len(),
            crate::percentiles::describe(latencies)
        )
    }
}
