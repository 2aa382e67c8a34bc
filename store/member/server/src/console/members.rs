//! Reports the lag and latency of all members to the web console. This member collects the figures, because the browser
//! may be unable to reach the other members.

use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use detcd_api::Error;
use detcd_convert as convert;
use detcd_replica::{MemberProgress, Replica};
use detcd_runtime::Runtime;
use serde_json::{Value, json};
use tonic::metadata::MetadataMap;

use crate::{error_mapping, identity};

pub(super) async fn answer<R: Runtime>(replica: &Replica<R>, headers: &HeaderMap) -> Response {
    let (code, body) = match admit(replica, headers).await {
        Ok(()) => (StatusCode::OK, cluster_json(replica).await),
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
    replica.with_auth(|auth| auth.check_known(&by)).map_err(error_mapping::auth)
}

async fn cluster_json<R: Runtime>(replica: &Replica<R>) -> Value {
    let members = detcd_replica::cluster_progress(replica).await;
    let replies = members.iter().filter_map(|member| member.reply);
    let committed = replies.map(|reply| reply.committed_index).max().unwrap_or(0);
    let members: Value = members.iter().map(|member| member_json(member, committed)).collect();
    let alarms: Value = replica
        .alarms()
        .into_iter()
        .map(|alarm| json!({ "member": hex(alarm.member), "kind": convert::kind_name(alarm.kind) }))
        .collect();
    let header = replica.header();
    json!({
        "cluster_id": hex(header.cluster_id),
        "member_id": hex(header.member_id),
        "leader": replica.present_leader().map(hex),
        "term": header.raft_term,
        "revision": header.revision.to_string(),
        "alarms": alarms,
        "members": members,
    })
}

fn member_json(
    MemberProgress { member, round_trip, reply }: &MemberProgress,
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
    })
}

fn hex(id: u64) -> String {
    format!("{id:x}")
}
