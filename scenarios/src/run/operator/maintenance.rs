//! Executes the steps that send requests of an operator, such as `defragment`. The requests run in the background.

use jepsen_like::history::{DeleteRangeRequest, Request};

use crate::dice::Dice;
use crate::run::steps::Steps;
use crate::step::{Maintenance, Who};
use crate::workload::{Login, Machine, MaintenanceSession, Recorder, Session, fill_until};

/// The time limit of each attempt to delete all keys.
const PATIENCE: std::time::Duration = std::time::Duration::from_secs(5);

/// The client machine for maintenance requests. It is created only if the plan has such requests, because an extra
/// machine changes the random draws of a run.
pub(crate) struct MaintenanceClient {
    pub(crate) machine: Machine,
    pub(crate) recorder: Recorder,
    pub(crate) login: Option<Login>,
}

impl MaintenanceClient {
    fn session(&self) -> Session {
        Session::new(self.machine.clone(), &self.recorder).with_login(self.login.clone())
    }
}

impl Steps {
    /// Sends a request to all selected members in parallel, and returns before they respond.
    pub(crate) async fn upkeep(&self, who: &Who, upkeep: Maintenance, dice: &mut Dice) {
        let Some(maintenance_client) = &self.maintenance_client else { return };
        let members = self.selector.resolve(who, dice).await;
        let known =
            maintenance_client.recorder.knowledge(|known| (known.compacted, known.revision));
        let revision = revision_to_hash(known, dice);
        for member in members {
            let mut operator = MaintenanceSession { session: maintenance_client.session(), member };
            let members = self.members.clone();
            members.steps.note_attempt(upkeep);
            self.requests.spawn(async move {
                let is_done = match upkeep {
                    Maintenance::Defragment => operator.defragment().await,
                    Maintenance::SaveSnapshot => operator.save_snapshot().await,
                    Maintenance::Hash => operator.hash(revision).await,
                    Maintenance::ListAlarms => operator.list_alarms().await,
                    Maintenance::Disarm => operator.disarm().await,
                    Maintenance::RaiseCorrupt => operator.raise_corrupt().await,
                };
                match is_done {
                    true => members.steps.count_executed(upkeep),
                    false => {
                        members.steps.count_skipped(upkeep, "the request was not acknowledged")
                    }
                }
            });
        }
    }

    /// Writes large values until the quota is exceeded, at most `puts` times.
    pub(crate) fn fill(&self, puts: u64) {
        let Some(maintenance_client) = &self.maintenance_client else { return };
        let (mut session, keys) = (maintenance_client.session(), self.keys);
        let (members, over) = (self.members.endpoints.clone(), self.over.clone());
        self.requests.spawn(async move {
            fill_until(&mut session, &members, (keys, puts), &over).await;
        });
    }

    /// Deletes all keys, through the first member that accepts the request.
    pub(crate) fn empty(&self) {
        let Some(maintenance_client) = &self.maintenance_client else { return };
        let mut session = maintenance_client.session();
        let members: Vec<usize> = self.members.all().collect();
        self.requests.spawn(async move {
            let all = DeleteRangeRequest {
                key: vec![0].into(),
                range_end: vec![0].into(),
                ..DeleteRangeRequest::default()
            };
            for member in members {
                let request = Request::DeleteRange(all.clone());
                if session.call(member, request, PATIENCE).await.is_some() {
                    return;
                }
            }
        });
    }
}

/// Picks a revision from `compacted` to `newest`, which most members can hash. May return 0, which means the newest.
fn revision_to_hash((compacted, newest): (i64, i64), dice: &mut Dice) -> i64 {
    let least = compacted.max(1);
    match dice.below(4) {
        0 => 0,
        1 => compacted.max(0),
        _ => {
            let span = u64::try_from(newest - least).unwrap_or(0);
            least + i64::try_from(dice.between(0..=span)).unwrap_or(0)
        }
    }
}
