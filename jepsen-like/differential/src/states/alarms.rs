//! Sends generated requests under each alarm.

use detcd_api::Client;
use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::{AlarmRequest, AlarmType, PutRequest};

use super::Result;
use super::cluster::eventually;
use super::streams::{self, Watch};
use super::transcript::Transcript;
use crate::channel::Channel;
use crate::generate::{Area, program};
use crate::request::Request;
use crate::server_state::ServerState;

/// The quota of a member that gets no requests.
pub(super) const QUOTA: usize = 1 << 20;

pub(super) async fn play(client: &Client<Channel>, seed: u64, notes: &mut Transcript) -> Result {
    let known = &mut ServerState::default();
    notes.run("before", client, known, program(seed, 0, Area::Kv)).await;
    let watch = Watch::open(client, known, "").await;
    client.kv().put(PutRequest::new("watched/large", vec![b'v'; QUOTA])).await?;
    let raised = async || {
        client.maintenance().alarm(AlarmRequest::default()).await.ok()?.into_inner().alarms.pop()
    };
    let member_id = eventually("the alarm NOSPACE", raised).await?.member_id;
    for kind in [AlarmType::Nospace, AlarmType::Corrupt] {
        let change = |action: AlarmAction| {
            Request::Alarm(AlarmRequest { action: action.into(), member_id, alarm: kind.into() })
        };
        // detcd keeps an alarm that a client has raised too, even if the requests free the space.
        let mut requests = vec![change(AlarmAction::Activate), Request::Status];
        requests.extend((1..6).flat_map(|number| program(seed, number, Area::Lease)));
        requests.push(change(AlarmAction::Deactivate));
        notes.run(kind.as_str_name(), client, known, requests).await;
    }
    client.kv().put(streams::last_put()).await?;
    notes.note("a watch during the alarms", watch.rest().await);
    Ok(())
}
