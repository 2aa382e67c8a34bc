//! Calls the election service. The history has no election requests, so each call is recorded as a request with the
//! same effect on keys. `Campaign` is recorded as a lock request. `Proclaim` and `Resign` are recorded
//! as transactions that compare the leader's key.

use detcd_api::etcdserverpb::{self as rpc, response_op};
use detcd_api::v3electionpb as election;
use tonic::Status;

use super::Channel;
use super::convert::{bytes, header, txn_response};
use super::login::Caller;
use crate::history::{
    Blob, CompareTarget, LeaseId, LockRequest, LockResponse, Request, RequestOp, Response,
    TxnRequest,
};

/// Sends `request` as the equivalent election RPC; `None` if there is no equivalent.
pub(super) async fn elect<C: Channel>(
    client: &Caller<C>,
    request: &Request,
) -> Option<Result<Response, Status>> {
    match request {
        Request::Lock(LockRequest::Lock { name, lease }) => {
            Some(campaign(client, name, *lease).await.map(Response::Lock))
        }
        Request::Txn(txn) => {
            let (key, rev) = guard(txn)?;
            let name = key.as_bytes().split(|byte| *byte == b'/').next().unwrap_or_default();
            let (name, key_bytes) = (name.to_vec().into(), bytes(key));
            let lease = lease_of(key);
            let leader = election::LeaderKey { name, key: key_bytes, rev, lease };
            match txn.success.as_slice() {
                [RequestOp::Put(put)] if put.key == *key => {
                    Some(proclaim(client, leader, bytes(&put.value)).await)
                }
                [RequestOp::DeleteRange(delete)] if delete.key == *key => {
                    Some(resign(client, leader).await)
                }
                _ => None,
            }
        }
        _ => None,
    }
}

/// Parses the lease id at the end of a candidate's key. Election requests must include this id,
/// because etcd would otherwise grant a new lease of one minute.
fn lease_of(key: &Blob) -> LeaseId {
    let text = String::from_utf8_lossy(key.as_bytes());
    let (_, lease) = text.rsplit_once('/').unwrap_or_default();
    LeaseId::from_str_radix(lease, 16).unwrap_or_default()
}

/// If the transaction's only condition compares a key's create revision, returns that key and that revision.
fn guard(txn: &TxnRequest) -> Option<(&Blob, i64)> {
    match txn.compare.as_slice() {
        [compare] => match compare.target {
            CompareTarget::Create(token) => Some((&compare.key, token)),
            _ => None,
        },
        _ => None,
    }
}

/// Calls `Campaign` and then `Leader`. The checker needs a revision at which the candidate was leader, but `Campaign`
/// returns only the revision at which the candidate joined. Fails if the candidate's key was deleted between the two
/// calls.
async fn campaign<C: Channel>(
    client: &Caller<C>,
    name: &Blob,
    lease: LeaseId,
) -> Result<LockResponse, Status> {
    let request = election::CampaignRequest { name: bytes(name), lease, ..Default::default() };
    let elected = client.election().campaign(request).await?.into_inner();
    let election::LeaderKey { key: own, rev: created, .. } =
        elected.leader.ok_or_else(|| Status::unknown("elected without a key"))?;
    let request = election::LeaderRequest { name: bytes(name) };
    let told = client.election().leader(request).await?.into_inner();
    let head = header(told.header.as_ref());
    if told.kv.is_none_or(|kv| kv.key != own) {
        let revision = head.revision;
        let get = rpc::RangeRequest { key: own.clone(), revision, ..Default::default() };
        let kvs = client.kv().range(get).await?.into_inner().kvs;
        // Another client may have created the key again.
        if kvs.iter().all(|kv| kv.create_revision != created) {
            return Err(Status::unavailable("the lease has ended since"));
        }
        // `Campaign` succeeded and the key still exists, yet another candidate leads. Return success, so that the
        // checker reports the violation.
    }
    Ok(LockResponse::Lock { header: head, key: Blob::from(own.as_ref()) })
}

async fn proclaim<C: Channel>(
    client: &Caller<C>,
    leader: election::LeaderKey,
    value: bytes::Bytes,
) -> Result<Response, Status> {
    let request = election::ProclaimRequest { leader: Some(leader), value };
    let proclaimed = client.election().proclaim(request).await?.into_inner();
    let revision = proclaimed.header.as_ref().map_or(0, |header| header.revision);
    let nested = rpc::ResponseHeader { revision, ..Default::default() };
    let put = rpc::PutResponse { header: Some(nested), prev_kv: None };
    let put = rpc::ResponseOp { response: Some(response_op::Response::ResponsePut(put)) };
    let answer =
        rpc::TxnResponse { header: proclaimed.header, succeeded: true, responses: vec![put] };
    Ok(Response::Txn(txn_response(answer)))
}

/// Calls `Resign` and always returns an error, so that the outcome is recorded as unknown. The response does not show
/// whether the client was still leader, and thus whether its key was deleted.
async fn resign<C: Channel>(
    client: &Caller<C>,
    leader: election::LeaderKey,
) -> Result<Response, Status> {
    client.election().resign(election::ResignRequest { leader: Some(leader) }).await?;
    Err(Status::unavailable("resigned, from whatever was left"))
}
