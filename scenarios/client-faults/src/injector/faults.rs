//! Begins faults, and sends the requests that they need.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{
    AlarmRequest, AlarmType, CompactionRequest, DeleteRangeRequest, LeaseLeasesRequest,
    LeaseRevokeRequest, PutRequest, StatusRequest,
};
use tokio::time::{sleep, timeout};
use tonic::{Response, Status};

use super::{Injector, Ongoing, Outcome};
use crate::{CallError, ClientFault, Effect, Filter, Upstream};

/// Another fault may have taken the quorum.
const PATIENCE: Duration = Duration::from_secs(3);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// A compaction affects a watcher only if the store has moved on. Writes to this key stand for other clients.
pub(crate) const SCRATCH_KEY: &str = "~detcd-faults";

impl Injector {
    /// `admin` must reach the cluster as root, and must bypass this injector.
    pub async fn begin(self, fault: ClientFault, admin: Upstream) -> Outcome<Ongoing> {
        match fault {
            ClientFault::ExpireLease(id) => revoke([id].into(), &admin).await,
            ClientFault::ExpireLeases(Some(prefix)) => {
                revoke(self.monitor(|it| it.leases_below(&prefix)), &admin).await
            }
            ClientFault::ExpireLeases(None) => {
                let listed =
                    ask(admin.client().lease().lease_leases(LeaseLeasesRequest {})).await?;
                revoke(listed.leases.iter().map(|lease| lease.id).collect(), &admin).await
            }
            ClientFault::DropKeepAlives(lasting) => Ok(self.drop_keep_alives(lasting)),
            ClientFault::Watches(lag, end) => self.hit_watches(lag, end, admin).await,
            ClientFault::Calls(effect, filter, lasting) => {
                Ok(self.hit_calls((effect, None), filter, lasting))
            }
            ClientFault::NoSpace(lasting) => self.raise_no_space(lasting, admin).await,
        }
    }

    /// Like `fail-call with timeout`, but with the status that a call gets if its deadline passes on the member.
    pub fn exceed_deadlines(&self, filter: Filter, lasting: Option<Duration>) -> Ongoing {
        let status = Status::deadline_exceeded("context deadline exceeded");
        self.hit_calls((Effect::Fail(CallError::Timeout), Some(status)), filter, lasting)
    }

    async fn raise_no_space(self, lasting: Duration, admin: Upstream) -> Outcome<Ongoing> {
        let status = ask(admin.client().maintenance().status(StatusRequest {})).await?;
        self.state().no_space_faults += 1;
        let member = status.header.unwrap_or_default().member_id;
        let raised = alarm(&admin, AlarmAction::Activate, member).await;
        // A request that timed out may still raise the alarm, so the fault always ends with a disarm.
        Ok(Ongoing::new(sleep(lasting), async move {
            self.state().no_space_faults -= 1;
            while self.state().no_space_faults == 0 && disarm(&admin).await.is_err() {
                sleep(RETRY_PAUSE).await;
            }
            raised.map(drop)
        }))
    }
}

async fn disarm(admin: &Upstream) -> Outcome {
    for member in alarm(admin, AlarmAction::Get, 0).await? {
        alarm(admin, AlarmAction::Deactivate, member).await?;
    }
    Ok(())
}

/// Returns the members in the response.
async fn alarm(admin: &Upstream, action: AlarmAction, member_id: u64) -> Outcome<Vec<u64>> {
    let request =
        AlarmRequest { action: action.into(), member_id, alarm: AlarmType::Nospace.into() };
    let response = ask(admin.client().maintenance().alarm(request)).await?;
    Ok(response.alarms.iter().map(|alarm| alarm.member_id).collect())
}

async fn revoke(leases: BTreeSet<i64>, admin: &Upstream) -> Outcome<Ongoing> {
    let mut outcome = Err("there is no such lease".to_owned());
    for id in leases {
        match ask(admin.client().lease().lease_revoke(LeaseRevokeRequest { id })).await {
            Ok(_) => outcome = Ok(Ongoing::done()),
            Err(error) if error == Error::LeaseNotFound.message() => {}
            Err(error) => return outcome.or(Err(error)),
        }
    }
    outcome
}

/// Compacts beyond the next revision of every watcher, and returns the compact revision.
pub(super) async fn compact(admin: &Upstream) -> Outcome<i64> {
    let mut kv = admin.client().kv();
    ask(kv.put(PutRequest::new(SCRATCH_KEY, ""))).await?;
    let deleted = ask(kv.delete_range(DeleteRangeRequest::key(SCRATCH_KEY))).await?;
    let revision = deleted.header.unwrap_or_default().revision;
    match ask(kv.compact(CompactionRequest { revision, physical: false })).await {
        Err(error) if error != Error::Compacted.message() => Err(error),
        _ => Ok(revision),
    }
}

pub(super) async fn ask<T>(call: impl Future<Output = Result<Response<T>, Status>>) -> Outcome<T> {
    match timeout(PATIENCE, call).await {
        Ok(answer) => answer.map(Response::into_inner).map_err(|it| it.message().to_owned()),
        Err(_) => Err("the cluster did not answer".to_owned()),
    }
}
