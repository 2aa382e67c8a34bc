//! Asks members what a monitoring system would ask, to check that they admit their trouble.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{StatusRequest, StatusResponse, WatchRequest};
use detcd_node::grpc::Channel;
use futures_util::stream;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::body::Body;
use tonic::metadata::MetadataValue;
use tower_service::Service;

use super::Accidents;
use super::ledger::Conflict;
use crate::run::checks::findings::seconds;

const PATIENCE: Duration = Duration::from_millis(500);

impl Accidents {
    /// The member has had no path to a quorum from the time `since` on.
    pub(super) async fn expect_no_leader(self, member: usize, since: Duration) {
        let Ok(client) = self.client.api(member, PATIENCE).await else { return };
        let keeps_watch = SimRuntime::timeout(self.patience(), watch_ends(&client)).await.is_err();
        let Some(status) = self.status(&client).await else { return };
        let problem = match (status.leader, keeps_watch) {
            (0, false) => return,
            (0, true) => "accepts a watch that requires a leader",
            _ => "reports a leader",
        };
        if self.ledger.lock().contact.outnumbered_since(member) == Some(since) {
            let time = seconds(self.now() - since);
            let message = format!("member {member} {problem} after {time} without a quorum");
            self.findings.add_since(since, "no quorum", message);
        }
    }

    /// One of the two members must be out of service, or fail its health check and show the CORRUPT alarm.
    pub(super) async fn expect_alarm(&self, conflict: Conflict) {
        let Conflict { members: (one, other), from, .. } = conflict;
        let is_silent = self.is_silent(one).await && self.is_silent(other).await;
        let lasts = |it: &Conflict| (it.members, it.from) == (conflict.members, from);
        if is_silent && self.ledger.lock().conflicts.iter().any(lasts) {
            let message = format!(
                "members {one} and {other} have been connected with conflicting states for {}, but \
                 neither fails its health check with a CORRUPT alarm",
                seconds(self.now() - from)
            );
            self.findings.add_since(from, "silent split", message);
        }
    }

    pub(super) async fn is_alarm_shown(&self) -> bool {
        for member in self.members.all() {
            if self.shows_alarm(member).await == Some(true) {
                return true;
            }
        }
        false
    }

    /// Whether a CORRUPT alarm names no member.
    pub(super) async fn is_cluster_blamed(&self) -> bool {
        for member in self.members.all() {
            if self.alarms(member).await.iter().flatten().any(|it| !it.contains("memberID")) {
                return true;
            }
        }
        false
    }

    async fn shows_alarm(&self, member: usize) -> Option<bool> {
        Some(!self.alarms(member).await?.is_empty())
    }

    /// The texts of the CORRUPT alarms; `None` if the member does not answer.
    async fn alarms(&self, member: usize) -> Option<Vec<String>> {
        let status = self.status(&self.client.api(member, PATIENCE).await.ok()?).await?;
        Some(status.errors.into_iter().filter(|error| error.contains("CORRUPT")).collect())
    }

    async fn is_silent(&self, member: usize) -> bool {
        match self.shows_alarm(member).await {
            Some(true) => self.is_healthy(member).await,
            shown => shown.is_some(),
        }
    }

    async fn is_healthy(&self, member: usize) -> bool {
        let asking = async {
            let mut channel = self.client.connect(member, PATIENCE).await.ok()?;
            let request = http::Request::get("http://member/health").body(Body::empty()).ok()?;
            Some(channel.call(request).await.ok()?.status().is_success())
        };
        SimRuntime::timeout(self.patience(), asking).await.ok().flatten() == Some(true)
    }

    async fn status(&self, client: &Client<Channel>) -> Option<StatusResponse> {
        let mut maintenance = client.maintenance();
        let asking = SimRuntime::timeout(self.patience(), maintenance.status(StatusRequest {}));
        Some(asking.await.ok()?.ok()?.into_inner())
    }

    fn patience(&self) -> Duration {
        PATIENCE + self.client.slack()
    }
}

/// Opens a watch stream that requires a leader, and waits for its end.
async fn watch_ends(client: &Client<Channel>) {
    let mut request = tonic::Request::new(stream::pending::<WatchRequest>());
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    if let Ok(responses) = client.watch().watch(request).await {
        let _ = responses.into_inner().message().await;
    }
}
