//! The drill that raises an alarm and clears it.

use std::time::Duration;

use detcd_api::Error;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::*;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::Instructor;
use super::leases::{grant, time_left};
use super::requests::{accepted, answer, refused};
use crate::run::operator::mistakes::{Checked, Trouble, require};

const KEY: &str = "alarm";
/// A member that clears its own NOSPACE alarm does so within this time.
const DISARM_INTERVAL: Duration = Duration::from_secs(6);
/// The leader repeats a refused revocation within this time.
const REVOCATION_RETRY: Duration = Duration::from_secs(4);

impl Instructor {
    /// NOSPACE stops the requests that need space, and `auto-disarm` leaves an operator's alarm alone. CORRUPT stops
    /// all writes. A lease that expires during an alarm is gone soon afterwards.
    pub(super) async fn alarm(&mut self) -> Checked {
        if self.plan.quota > 0 {
            return Err(Trouble::Unsuitable);
        }
        let (member, alarmed) = (self.any_member(), self.any_member());
        let member_id = self.members.id(alarmed).ok_or(Trouble::Unsuitable)?;
        let (kind, error) = *self
            .dice
            .pick(&[(AlarmType::Nospace, Error::NoSpace), (AlarmType::Corrupt, Error::Corrupt)]);
        let client = self.connect(member).await?;
        let (mut kv, mut maintenance) = (client.kv(), client.maintenance());
        let request = |action: AlarmAction| AlarmRequest {
            action: action.into(),
            member_id,
            alarm: kind.into(),
        };
        let (lease, ttl) = grant(&client, DISARM_INTERVAL / 2).await?;
        let put = PutRequest::new(KEY, "");
        accepted("a put", answer(kv.put(PutRequest { lease, ..put.clone() })).await)?;

        let raised = answer(maintenance.alarm(request(AlarmAction::Activate))).await;
        let alarms = accepted("raising the alarm", raised)?.alarms;
        require(alarms.iter().any(|alarm| alarm.member_id == member_id), || {
            "the answer does not list the raised alarm".to_owned()
        })?;
        SimRuntime::sleep(DISARM_INTERVAL.max(2 * ttl)).await;
        refused("a put", answer(kv.put(put.clone())).await, error)?;
        let grant = answer(client.lease().lease_grant(LeaseGrantRequest { ttl: 5, id: 0 })).await;
        refused("a lease grant", grant, error)?;
        let deleted = answer(kv.delete_range(DeleteRangeRequest::key("absent"))).await;
        match kind {
            AlarmType::Corrupt => refused("a deletion", deleted, error)?,
            _ => drop(accepted("a deletion", deleted)?),
        }
        require(self.get(member, "/health").await.is_err(), || {
            "/health passes during the alarm".to_owned()
        })?;
        accepted(
            "clearing the alarm",
            answer(maintenance.alarm(request(AlarmAction::Deactivate))).await,
        )?;
        if kind == AlarmType::Corrupt {
            if self.dice.percent(50) {
                let revoked =
                    answer(client.lease().lease_revoke(LeaseRevokeRequest { id: lease })).await;
                // The leader's next attempt may come first.
                if revoked.is_err() {
                    refused("a revocation after the alarm", revoked, Error::LeaseNotFound)?;
                }
            }
            SimRuntime::sleep(REVOCATION_RETRY).await;
        }
        let left = accepted("a read", answer(kv.range(RangeRequest::key(KEY))).await)?;
        require(left.kvs.is_empty() && time_left(&client, lease).await? < 0, || {
            "a lease that expired during the alarm still exists".to_owned()
        })?;
        accepted("a put after the alarm", answer(kv.put(put)).await).map(drop)
    }
}
