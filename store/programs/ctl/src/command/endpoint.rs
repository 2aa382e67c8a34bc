//! The `endpoint` commands: `health`, `status` and `hashkv`. Each endpoint is asked separately.

use detcd_api::etcdserverpb::{
    AlarmRequest, HashKvRequest, HashKvResponse, MemberListRequest, RangeRequest, StatusRequest,
};
use futures_util::future::join_all;
use openraft_rt::Instant as _;
use tonic::{Code, Response};

use crate::cli::{Endpoint, Global, Hashkv};
use crate::duration::Moment;
use crate::failure::{Failure, Result};
use crate::output::Say;
use crate::print::json::{Json, header, object};
use crate::print::{Answer, Health, Ids, Report, Style, header_fields};
use crate::session::{Session, repeated};

/// Reading this key shows whether the cluster has a quorum.
const HEALTH_KEY: &[u8] = b"health";

pub async fn run(
    endpoint: &Endpoint,
    global: &Global,
    style: &Style,
    say: &mut impl Say,
) -> Result<()> {
    match endpoint {
        Endpoint::Health(endpoints) => health(endpoints.cluster, global, style, say).await,
        Endpoint::Status(endpoints) => status(endpoints.cluster, global, style, say).await,
        Endpoint::Hashkv(endpoints) => hashkv(endpoints, global, style, say).await,
    }
}

async fn health(cluster: bool, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let checks = chosen(cluster, global).await?.into_iter().map(async |endpoint| {
        let begin = Moment::now();
        let error = check(&endpoint, global).await.err().map(Failure::into_text);
        Health { endpoint, took: begin.elapsed(), error }
    });
    let all = join_all(checks).await;
    let healthy = all.iter().all(|health| health.error.is_none());
    say(&style.print(&Answer::Health(all))?);
    if healthy { Ok(()) } else { Err(Failure::error("unhealthy cluster")) }
}

async fn check(endpoint: &str, global: &Global) -> Result<()> {
    let session = Session::open_one(endpoint, global).await?;
    let read = || async {
        let found = session.client.kv().range(RangeRequest::key(HEALTH_KEY)).await;
        // "Permission denied" counts as healthy, because the server checks permissions only
        // after a quorum has confirmed the read.
        empty_if(Code::PermissionDenied, found)
    };
    session.repeat(read).await?;
    let alarms = || async {
        let found = session.client.maintenance().alarm(AlarmRequest::default()).await;
        // A server without the alarm API has no alarms.
        empty_if(Code::Unimplemented, found)
    };
    let raised = session.repeat(alarms).await?.alarms;
    let names: String =
        raised.iter().map(|alarm| format!("{} ", alarm.alarm().as_str_name())).collect();
    if names.is_empty() { Ok(()) } else { Err(Failure::error(format!("Active Alarm(s): {names}"))) }
}

fn empty_if<T: Default>(
    code: Code,
    answer: tonic::Result<Response<T>>,
) -> tonic::Result<Response<T>> {
    match answer {
        Err(status) if status.code() == code => Ok(Response::new(T::default())),
        other => other,
    }
}

async fn status(cluster: bool, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let (mut all, mut missing) = (Vec::new(), false);
    for endpoint in &chosen(cluster, global).await? {
        let asked = async {
            let session = Session::open_for_rescue(endpoint, global).await?;
            repeated!(session, maintenance.status(StatusRequest {})).await
        };
        match asked.await {
            Ok(status) => all.push((endpoint.clone(), status)),
            Err(failure) => {
                missing = true;
                let text = failure.text.unwrap_or_default();
                notice!("Failed to get the status of endpoint {endpoint} ({text})");
            }
        }
    }
    say(&style.print(&Answer::Status(all))?);
    // The errors were printed above, so fail without a message.
    if missing { Err(Failure { text: None, code: 1 }) } else { Ok(()) }
}

/// Returns the client URLs of all members if `all` is true, and otherwise the value of
/// `--endpoints`.
pub(super) async fn chosen(all: bool, global: &Global) -> Result<Vec<String>> {
    if !all {
        return Ok(global.endpoints.clone());
    }
    let session = Session::open(global).await?;
    let request = MemberListRequest { linearizable: true };
    let answer = repeated!(session, cluster.member_list(request)).await;
    let list = answer.map_err(|failure| {
        failure.because("failed to fetch endpoints from etcd cluster member list")
    })?;
    let mut urls: Vec<String> =
        list.members.into_iter().flat_map(|member| member.client_ur_ls).collect();
    urls.sort();
    urls.dedup();
    Ok(urls)
}

async fn hashkv(hashkv: &Hashkv, global: &Global, style: &Style, say: &mut impl Say) -> Result<()> {
    let (mut all, mut missing) = (Vec::new(), None);
    for endpoint in chosen(hashkv.cluster, global).await? {
        let asked = async {
            let session = Session::open_one(&endpoint, global).await?;
            let request = HashKvRequest { revision: hashkv.rev };
            repeated!(session, maintenance.hash_kv(request)).await
        };
        match asked.await {
            Ok(hash) => all.push((endpoint, hash)),
            Err(failure) => {
                let text = failure.text.as_deref().unwrap_or_default();
                notice!("Failed to get the hash of endpoint {endpoint} ({text})");
                missing = Some(failure);
            }
        }
    }
    say(&hashes(&all).print(style)?);
    missing.map_or(Ok(()), Err)
}

pub fn hashes(all: &[(String, HashKvResponse)]) -> Report {
    let cells = |(endpoint, answer): &(String, HashKvResponse)| {
        vec![endpoint.clone(), answer.hash.to_string(), answer.hash_revision.to_string()]
    };
    let rows: Vec<Vec<String>> = all.iter().map(cells).collect();
    let fields = |ids: Ids| {
        let of = |(endpoint, answer): &(String, HashKvResponse)| {
            let mut lines = header_fields(&answer.header, ids);
            lines.extend([
                format!("\"Endpoint\" : \"{endpoint}\""),
                format!("\"Hash\" : {}", answer.hash),
                format!("\"HashRevision\" : {}", answer.hash_revision),
                String::new(),
            ]);
            lines
        };
        all.iter().flat_map(of).collect()
    };
    let json = all.iter().map(|(endpoint, answer)| {
        let hash = object()
            .with("header", header(&answer.header))
            .with("hash", answer.hash)
            .with("compact_revision", answer.compact_revision)
            .optional("hash_revision", answer.hash_revision);
        object().with("Endpoint", endpoint).with("HashKV", hash)
    });
    Report::of_lines(rows.iter().map(|row| row.join(", ")))
        .fields(fields)
        .json(Json::list(json))
        .table(&["ENDPOINT", "HASH", "HASH REVISION"], &rows)
}
