//! Connects the clients of trials, and waits for members.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{HashKvRequest, StatusRequest, StatusResponse};
use jepsen_like::history::{Blob, PutRequest, RangeRequest, Request};
use jepsen_like::http2::TcpChannel;
use jepsen_like::workload::{RealWorld, Recorder, Session, World};
use tokio::time::{Instant, sleep, timeout};

use jepsen_like::tcp::TcpWorld;

/// Time limit of one request.
pub(crate) const PATIENCE: Duration = Duration::from_secs(10);
/// A repair takes seconds. The rest of the time is for a busy machine.
pub(crate) const LIMIT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(300);
/// The default of HTTP/2. With a larger window, this process would buffer the responses that nobody reads.
const WINDOW_BYTES: u32 = 65_535;

#[derive(Debug, Clone)]
pub(crate) struct Clients {
    pub(crate) world: TcpWorld,
    pub(crate) recorder: Recorder,
}

impl Clients {
    pub(super) fn session(&self) -> Session<TcpWorld> {
        Session::new(self.world.clone(), &self.recorder)
    }

    pub(super) async fn channel(&self, member: usize) -> Option<TcpChannel> {
        self.world.connect(member, PATIENCE, WINDOW_BYTES).await
    }

    /// The history lacks the requests of this client, so it must not write during a round.
    pub(crate) async fn unrecorded(&self, member: usize) -> Option<Client<TcpChannel>> {
        let origin = format!("http://{}", self.world.address(member)).parse().ok()?;
        Some(Client::new(self.channel(member).await?, origin))
    }

    pub(super) async fn term(&self, member: usize) -> Result<u64, String> {
        Ok(self.status(member).await?.raft_term)
    }

    /// The cluster id and the member id that each member reports.
    pub(crate) async fn ids(&self) -> Result<Vec<(u64, u64)>, String> {
        let mut ids = Vec::new();
        for member in 1..=self.world.count() {
            let header = self.status(member).await?.header.unwrap_or_default();
            ids.push((header.cluster_id, header.member_id));
        }
        Ok(ids)
    }

    async fn status(&self, member: usize) -> Result<StatusResponse, String> {
        eventually(&format!("member {member} reports no status"), async || {
            let mut client = self.unrecorded(member).await?.maintenance();
            let status = timeout(PATIENCE, client.status(StatusRequest {})).await.ok()?.ok()?;
            Some(status.into_inner())
        })
        .await
    }

    /// Makes a member read all its rows.
    pub(crate) async fn scan(&self, member: usize) -> Option<()> {
        let mut client = self.unrecorded(member).await?.maintenance();
        timeout(PATIENCE, client.hash_kv(HashKvRequest::default())).await.ok()?.ok().map(drop)
    }

    /// Waits until a member answers a linearizable read of `key`.
    pub(crate) async fn read(&self, member: usize, key: &Blob) -> Result<(), String> {
        let mut session = self.session();
        let problem = format!("member {member} answers no read of {key}");
        eventually(&problem, async || session.call(member, get(key), PATIENCE).await.map(drop))
            .await
    }

    pub(crate) async fn all_serve(&self) -> Result<(), String> {
        for member in 1..=self.world.count() {
            self.read(member, &Blob::from("health")).await?;
        }
        Ok(())
    }
}

/// Repeats `attempt` until it has a result, or fails with `problem`.
pub(crate) async fn eventually<T>(
    problem: &str,
    mut attempt: impl AsyncFnMut() -> Option<T>,
) -> Result<T, String> {
    let end = Instant::now() + LIMIT;
    while Instant::now() < end {
        if let Some(result) = attempt().await {
            return Ok(result);
        }
        sleep(POLL).await;
    }
    Err(format!("{problem} within {} s", LIMIT.as_secs()))
}

pub(super) fn get(key: &Blob) -> Request {
    Request::Range(RangeRequest { key: key.clone(), ..RangeRequest::default() })
}

pub(super) fn put(key: &Blob, value: Blob) -> Request {
    Request::Put(PutRequest { key: key.clone(), value, ..PutRequest::default() })
}
