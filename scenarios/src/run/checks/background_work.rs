//! Checks the work that members do without a request, or after their response: compactions and progress notifications.
//!
//! If that work never happens, every response is still correct, so the history shows nothing.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{
    AuthenticateRequest, WatchCancelRequest, WatchCreateRequest, WatchRequest,
};
use detcd_node::observer::Observation;
use futures_util::{StreamExt, stream};
use jepsen_like::calls::Log;
use jepsen_like::workload::{WINDOW_BYTES, World};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::findings::seconds;
use super::liveness::Liveness;
use crate::plan::Plan;
use crate::run::cluster::config::PROGRESS_INTERVAL;
use crate::step::Action;
use crate::workload::automatic_compaction;

const POLL: Duration = Duration::from_millis(100);
/// A run does not wait for an automatic compaction with a longer period.
const PERIOD_MAX: Duration = Duration::from_secs(10);
/// With small chunks, the removal of a longer history would take most of a run's CPU time.
pub(super) const REVISIONS_MAX: i64 = 1_000;
/// A compaction and the hashes before it walk the index in chunks, and each chunk ends with a pause.
const COMPACTION_TIME_PER_CHUNK: Duration = Duration::from_millis(50);

impl Liveness {
    /// A disk call on a runtime thread takes no simulated time. In production, it stalls the heartbeats. A process
    /// that is stopping may block.
    pub(super) fn blocking_calls(&self) {
        for member in self.members.all().filter(|member| self.members.is_up(*member)) {
            let count = self.members.host(member).disk().calls_outside_blocking();
            if count > 0 {
                let message =
                    format!("member {member} made {count} disk calls on a runtime thread");
                self.findings.add("blocking calls", message);
            }
        }
    }

    /// Checks that automatic compaction keeps the history of its period, and removes older history.
    pub(super) async fn automatic_compaction(&self, plan: &Plan) -> Option<()> {
        let period = plan.cluster.auto_compaction;
        let reloaded = plan.steps.iter().filter_map(|step| match &step.action {
            Action::Reload(_, reload) => reload.auto_compaction,
            _ => None,
        });
        let periods = reloaded.clone().chain([period]).filter(|period| !period.is_zero());
        let Some(shortest) = periods.min() else { return Some(()) };
        self.check_retention(shortest.div_f64(1.0 + plan.fastest_drift_ppm() as f64 / 1e6));
        if period.is_zero() || period > PERIOD_MAX || reloaded.count() > 0 {
            return Some(());
        }
        let newest = self.revision();
        let deadline = self.step_deadline() + 3 * period;
        let compacted =
            || Some(self.members.cluster.look(self.members.leader()?, 0)?.compact_revision);
        while compacted().is_none_or(|compacted| compacted < newest) {
            if self.world.true_time() >= deadline {
                return self
                    .missed("liveness: compaction", format!("revision {newest} is not compacted"));
            }
            self.restart();
            SimRuntime::sleep(POLL).await;
        }
        Some(())
    }

    fn check_retention(&self, period: Duration) {
        let mut created: Vec<(i64, Duration)> = Vec::new();
        for record in self.members.records() {
            let Observation::Applied { revision, command, .. } = &record.observation else {
                continue;
            };
            if created.last().is_none_or(|(newest, _)| newest < revision) {
                created.push((*revision, record.time));
            }
            // A compaction to revision 1 removes nothing.
            let Some(compacted) = automatic_compaction(command).filter(|it| *it > 1) else {
                continue;
            };
            let place = created.partition_point(|(revision, _)| *revision < compacted);
            let age = created.get(place).map_or(Duration::ZERO, |(_, at)| record.time - *at);
            if age < period {
                let message =
                    format!("revision {compacted} was compacted at the age of {}", seconds(age));
                return self.findings.add_at(record.time, "retention", message);
            }
        }
    }

    /// Checks that a physical compaction is answered, which requires that the member has removed the old rows.
    pub(super) async fn physical_compaction(&mut self, plan: &Plan) -> Option<()> {
        if self.revision() > REVISIONS_MAX || !plan.cluster.speeds.is_default() {
            return Some(());
        }
        let deadline = self.step_deadline();
        while self.world.true_time() < deadline {
            let member = self
                .members
                .serving()
                .into_iter()
                .find(|it| !self.members.roster.is_learner(*it))?;
            // The write creates a revision that is not compacted yet.
            self.serves(member, deadline).await?;
            let revision = self.revision();
            let limit = self.limit + self.compaction_time(member, plan);
            if self.compact(member, revision, limit).await {
                return Some(());
            }
            SimRuntime::sleep(POLL).await;
        }
        self.missed("liveness: compaction", "a physical compaction is not answered".to_owned())
    }

    /// How much longer this member's compaction may take if the plan sets `chunk-rows`.
    pub(super) fn compaction_time(&self, member: usize, plan: &Plan) -> Duration {
        let keys = self.members.cluster.look(member, 0).map_or(0, |view| view.known_keys);
        let chunks = plan.cluster.sizes.chunk_rows.map_or(0, |rows| keys / rows.max(1));
        COMPACTION_TIME_PER_CHUNK * u32::try_from(chunks).unwrap_or(u32::MAX)
    }

    /// Checks that a watch without events gets a progress notification without asking.
    pub(super) async fn progress_notification(&self, slack: Duration, has_users: bool) {
        let Some(member) = self.members.leader() else { return };
        let round_trips = if has_users { 3 } else { 2 };
        let (begin, limit) = (self.world.true_time(), 3 * PROGRESS_INTERVAL + round_trips * slack);
        let watching = async {
            let channel = self.session.machine().connect(member, limit, WINDOW_BYTES).await?;
            let create = WatchCreateRequest {
                key: "unused".into(),
                progress_notify: true,
                ..Default::default()
            };
            let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
            let client = Client::new(channel, http::Uri::from_static("http://member"));
            // These requests get no response, and must not postpone the notification.
            let cancels = stream::repeat(()).then(|()| async {
                SimRuntime::sleep(PROGRESS_INTERVAL / 2).await;
                let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id: 99 });
                WatchRequest { request_union: Some(cancel) }
            });
            let mut requests = tonic::Request::new(stream::iter([request]).chain(cancels));
            // Callers may have enabled or disabled authentication.
            if self.model.look(|store| store.tables.accounts.is_enabled) {
                let login = AuthenticateRequest { name: "root".into(), password: "root".into() };
                let token = client.auth().authenticate(login).await.ok()?.into_inner().token;
                requests.metadata_mut().insert("token", token.parse().ok()?);
            }
            let opened = client.watch().watch(requests).await;
            let mut responses = opened.ok()?.into_inner();
            responses.message().await.ok()?.filter(|first| first.created)?;
            responses.message().await.ok()?.filter(|second| !second.canceled)
        };
        if !matches!(SimRuntime::timeout(limit, watching).await, Ok(Some(_))) {
            let message =
                format!("member {member} sent no progress notification within {}", seconds(limit));
            self.findings.add_since(begin, "liveness: progress", message);
        }
    }
}
