//! Asks members what a monitoring system would ask, to check that they admit their trouble.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::{StatusRequest, StatusResponse};
use detcd_node::grpc::Channel;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::body::Body;
use tower_service::Service;

use super::Accidents;
use super::ledger::Conflict;
use crate::run::actors::monitor::watch_ends;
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

    /// Whether any member shows a CORRUPT alarm whose text `is_meant` accepts.
    pub(super) async fn shows_alarm(&self, is_meant: fn(&str) -> bool) -> bool {
        for member in self.members.all() {
            if self.alarms(member).await.iter().flatten().any(|it| is_meant(it)) {
                return true;
            }
        }
        false
    }

    /// The texts of the CORRUPT alarms; `None` if the member does not answer.
    pub(super) async fn alarms(&self, member: usize) -> Option<Vec<String>> {
        let status = self.status(&self.client.api(member, PATIENCE).await.ok()?).await?;
        Some(status.errors.into_iter().filter(|error| error.contains("CORRUPT")).collect())
    }

    async fn is_silent(&self, member: usize) -> bool {
        let Some(alarms) = self.alarms(member).await else { return false };
        alarms.is_empty() || self.is_healthy(member).await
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
