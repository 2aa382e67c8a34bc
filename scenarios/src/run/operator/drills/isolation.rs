//! The drill in which a member is cut off from the others, but not from its clients.

use detcd_api::etcdserverpb::alarm_request::AlarmAction;
use detcd_api::etcdserverpb::*;
use detcd_api::{Client, Error};
use detcd_node::grpc::Channel;
use futures_util::future::{join, join_all, join3};
use futures_util::stream;
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;
use tonic::metadata::MetadataValue;
use tonic::{Request, Streaming};

use super::leases::grant;
use super::requests::{accepted, answer, versions};
use super::{Instructor, PATIENCE, POLL, raw};
use crate::run::checks::findings::seconds;
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::workload::{Connection, Protocol, methods};

impl Instructor {
    /// A member without a quorum answers no linearizable request. It ends the streams that require a leader, and
    /// reports no leader. Afterwards, it accepts such streams again.
    pub(super) async fn isolation(&mut self) -> Checked {
        self.leader_among(2)?;
        let (member, timeout) = (self.any_member(), self.plan.election_timeout);
        let client = self.connect(member).await?;
        let mut responses = watch_with_leader(&client).await?;
        let has_space = self.plan.quota == 0;
        let lease = if has_space { grant(&client, timeout * 4).await?.0 } else { 1 };
        let has_alarm = has_space && self.dice.percent(30);
        let member_id = self.members.id(member).ok_or(Trouble::Unsuitable)?;
        let alarm = |action: AlarmAction| AlarmRequest {
            action: action.into(),
            member_id,
            alarm: AlarmType::Nospace.into(),
        };
        if has_alarm {
            accepted(
                "raising an alarm",
                answer(client.maintenance().alarm(alarm(AlarmAction::Activate))).await,
            )?;
        }
        let connection = Connection::new(self.channel(member).await?, Protocol::default());

        // A quorum confirms this read. The other answers arrive during the pause, and must not confirm a later read.
        let _ = answer(client.kv().range(RangeRequest::key("isolation"))).await;
        SimRuntime::sleep(POLL).await;
        self.members.cluster.isolate(member);
        // The member waits two election timeouts for its leader, and three more for another one.
        let limit = timeout * 6;
        let (answered, ended, probed) = join3(
            answered_query(&connection, lease),
            SimRuntime::timeout(limit, responses.message()),
            join(self.get(member, "/readyz"), self.get(member, "/health?exclude=NOSPACE")),
        )
        .await;
        let status = answer(client.maintenance().status(StatusRequest {})).await;

        // Later drills and attempts need a cluster without leases and alarms. The lease may have expired.
        self.repair();
        self.settle().await?;
        let _ = answer(client.lease().lease_revoke(LeaseRevokeRequest { id: lease })).await;
        if has_alarm {
            accepted(
                "clearing the alarm",
                answer(client.maintenance().alarm(alarm(AlarmAction::Deactivate))).await,
            )?;
        }

        let passed = (probed.0.is_ok() || probed.1.is_ok()).then_some("a health check");
        if let Some(name) = answered.or(passed) {
            return Err(Trouble::WrongAnswer(format!(
                "member {member} answers {name} without a quorum"
            )));
        }
        let error = ended.ok().and_then(|ended| Error::from_status(&ended.err()?));
        require(error == Some(Error::NoLeader), || {
            format!("a watch on member {member} does not lose its leader within {}", seconds(limit))
        })?;
        require(status.is_ok_and(|status| status.leader == 0), || {
            format!("the status of member {member} does not show that it has no leader")
        })?;
        let mut responses = watch_with_leader(&client).await?;
        require(SimRuntime::timeout(timeout, responses.message()).await.is_err(), || {
            format!("member {member} ends a watch although it has a leader again")
        })
    }
}

pub(super) async fn watch_with_leader(
    client: &Client<Channel>,
) -> Checked<Streaming<WatchResponse>> {
    let mut request = Request::new(stream::pending::<WatchRequest>());
    request.metadata_mut().insert("hasleader", MetadataValue::from_static("true"));
    accepted("a watch that requires a leader", answer(client.watch().watch(request)).await)
}

/// Sends each kind of request that changes nothing but needs a quorum. Returns the method of one that succeeds.
pub(super) async fn answered_query(connection: &Connection, id: i64) -> Option<&'static str> {
    let current = RangeRequest::key("isolation");
    let local = RangeRequest { serializable: true, ..current.clone() };
    let txn = |success: &[&RangeRequest], failure: &[&RangeRequest]| {
        let branch =
            |ranges: &[&RangeRequest]| ranges.iter().map(|it| (*it).clone().into()).collect();
        TxnRequest { compare: Vec::new(), success: branch(success), failure: branch(failure) }
    };
    let nested = TxnRequest { success: vec![txn(&[&current], &[]).into()], ..Default::default() };
    // Without a quorum, the member cannot know that this lease does not exist.
    let unknown = !id;
    let validation = DowngradeRequest { version: versions().1, ..Default::default() };
    let queries = [
        ("Range", current.encode_to_vec()),
        ("RangeStream", current.encode_to_vec()),
        ("Txn", txn(&[&current, &local], &[]).encode_to_vec()),
        ("Txn", txn(&[&local], &[&current]).encode_to_vec()),
        ("Txn", nested.encode_to_vec()),
        ("MemberList", MemberListRequest { linearizable: true }.encode_to_vec()),
        ("LeaseKeepAlive", LeaseKeepAliveRequest { id }.encode_to_vec()),
        ("LeaseTimeToLive", LeaseTimeToLiveRequest { id, keys: true }.encode_to_vec()),
        ("LeaseKeepAlive", LeaseKeepAliveRequest { id: unknown }.encode_to_vec()),
        ("LeaseTimeToLive", LeaseTimeToLiveRequest { id: unknown, keys: false }.encode_to_vec()),
        ("Downgrade", validation.encode_to_vec()),
        ("Alarm", Vec::new()),
        ("AuthStatus", Vec::new()),
        ("UserList", Vec::new()),
        ("RoleList", Vec::new()),
    ];
    let send = async |(name, request): (&'static str, Vec<u8>)| {
        let path = methods::grpc_path(methods::named(name));
        raw::call(connection, &path, None, request.into(), PATIENCE).await.ok().map(|_| name)
    };
    join_all(queries.map(send)).await.into_iter().flatten().next()
}
