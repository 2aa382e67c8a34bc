//! Reports the lag, latency and metrics of all members to the web console. This member collects the figures, because the browser
//! may be unable to reach the other members.

use std::collections::BTreeMap;

use axum::http::{HeaderMap, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use detcd_api::Error;
use detcd_api::peer::ConditionRequest;
use detcd_api::peer::repair_client::RepairClient;
use detcd_convert as convert;
use detcd_replica::{Member, MemberProgress, Replica};
use detcd_runtime::Runtime;
use futures_util::future::{join, join_all};
use serde_json::{Value, json};
use tonic::metadata::MetadataMap;

use super::History;
use crate::monitor::Monitor;
use crate::peer_metrics::{self, Samples};
use crate::{error_mapping, identity, metrics};

pub(super) async fn answer<R: Runtime>(
    replica: &Replica<R>,
    sources: (&Monitor, &History<R>),
    headers: &HeaderMap,
) -> Response {
    let (code, body) = match admit(replica, headers).await {
        Ok(()) => (StatusCode::OK, cluster_json(replica, sources).await),
        Err(error) => (StatusCode::UNAUTHORIZED, json!({ "error": error.message() })),
    };
    (code, [(header::CONTENT_TYPE, "application/json")], body.to_string()).into_response()
}

/// Admits every authenticated user, as `MemberList` and `Status` do.
async fn admit<R: Runtime>(replica: &Replica<R>, headers: &HeaderMap) -> Result<(), Error> {
    // Use only the `Authorization` header. `auth::certify` has not run on this request, so the client could have forged
    // the internal header that names the certificate's user.
    let token = headers.get(header::AUTHORIZATION).map(|it| (header::AUTHORIZATION, it.clone()));
    let metadata = MetadataMap::from_headers(token.into_iter().collect());
    let by = identity::rescuer(replica, &metadata).await?;
    replica.auth().with_auth(|auth| auth.check_known(&by)).map_err(error_mapping::auth)
}

/// `None` if the member does not answer within an election timeout, or its release does not share its metrics.
pub(super) async fn samples_of<R: Runtime>(
    replica: &Replica<R>,
    monitor: &Monitor,
    member: &Member,
) -> Option<Samples> {
    if member.id == replica.member_id() {
        return Some(Samples::of(&metrics::of_state(replica, monitor)));
    }
    let limit = replica.config().election_timeout();
    R::timeout(limit, peer_metrics::fetch(replica, member)).await.ok()?
}

/// Whether a member waits for a copy of the state; `None` if it does not answer. This also works with releases that
/// repair themselves but do not share their metrics.
async fn rejoins<R: Runtime>(replica: &Replica<R>, member: &Member) -> Option<bool> {
    let asking = async {
        let channel = peer_metrics::channel(replica, member).await?;
        let request =
            ConditionRequest { cluster_id: replica.peers().cluster_id(), recipient: member.id };
        let mut client = RepairClient::with_origin(channel, Uri::from_static("http://peer"));
        Some(client.condition(request).await.ok()?.get_ref().token != 0)
    };
    if member.id == replica.member_id() {
        return Some(false);
    }
    R::timeout(replica.config().election_timeout(), asking).await.ok()?
}

async fn cluster_json<R: Runtime>(
    replica: &Replica<R>,
    (monitor, history): (&Monitor, &History<R>),
) -> Value {
    // All questions run at once, so that a silent member costs only one timeout.
    let listed = replica.cluster().members();
    let asking = listed.iter().map(|member| async move {
        (member.id, join(samples_of(replica, monitor, member), rejoins(replica, member)).await)
    });
    let (members, details) = join(detcd_replica::cluster_progress(replica), join_all(asking)).await;
    let mut details = BTreeMap::from_iter(details);
    let replies = members.iter().filter_map(|member| member.reply);
    let committed = replies.map(|reply| reply.committed_index).max().unwrap_or(0);
    let members: Value = members
        .iter()
        .map(|it| member_json(it, details.remove(&it.member.id).unwrap_or_default(), committed))
        .collect();
    let alarms: Value = replica
        .maintenance()
        .alarms()
        .into_iter()
        .map(|alarm| json!({ "member": hex(alarm.member), "kind": convert::kind_name(alarm.kind) }))
        .collect();
    let header = replica.header();
    json!({
        "cluster_id": hex(header.cluster_id),
        "member_id": hex(header.member_id),
        "leader": replica.leadership().present_leader().map(hex),
        "term": header.raft_term,
        "revision": header.revision.to_string(),
        "alarms": alarms,
        "members": members,
        "unix_time": R::wall_clock().as_secs(),
        "history": history.json(),
    })
}

fn member_json(
    MemberProgress { member, round_trip, reply }: &MemberProgress,
    (samples, rejoins): (Option<Samples>, Option<bool>),
    committed: u64,
) -> Value {
    let progress = reply.map(|reply| {
        json!({
            "applied_index": reply.applied_index,
            "lag": committed.saturating_sub(reply.applied_index),
            "db_size": reply.db_size,
            "db_quota": reply.db_quota,
        })
    });
    json!({
        "id": hex(member.id),
        "name": member.name,
        "client_urls": member.client_urls,
        "is_learner": member.is_learner,
        "round_trip_ms": round_trip.map(|time| time.as_secs_f64() * 1e3),
        "progress": progress,
        "metrics": samples,
        "rejoins": rejoins,
    })
}

pub(super) fn hex(id: u64) -> String {
    format!("{id:x}")
}
