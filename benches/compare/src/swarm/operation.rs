//! Runs one operation of a plan. The seed and the index decide it, so both servers get the same operations.

use std::cell::OnceCell;

use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::{
    CompactionRequest, HashKvRequest, HashKvResponse, HashRequest, HashResponse, MemberListRequest,
    MemberListResponse, StatusRequest, StatusResponse, WatchCancelRequest, WatchCreateRequest,
    WatchRequest, WatchResponse,
};
use http::Uri;

use super::call::{Call, List};
use super::data::{Data, TTL};
use super::lease_calls::Locks;
use super::plan::Plan;
use super::watches::{self, Deliveries};
use crate::connection::{self, Connection, method};
use crate::dataset::hash;
use crate::failure::{Result, ensure};
use crate::process::Servers;
use crate::workloads::leases;

/// What all operations of a measurement share.
pub(super) struct Shared<'a> {
    pub plan: &'a Plan,
    pub servers: &'a Servers,
    pub data: &'a Data,
    pub deliveries: Deliveries,
    pub root: Connection,
    pub locks: Locks,
    pub first_hash: OnceCell<u32>,
}

pub(super) struct Client {
    endpoint: String,
    connection: Connection,
    watches: Option<connection::Call>,
    renewals: Option<connection::Call>,
}

impl Client {
    pub(super) fn new((endpoint, connection): (String, Connection)) -> Self {
        Self { endpoint, connection, watches: None, renewals: None }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Operation<'a> {
    pub plan: &'a Plan,
    pub data: &'a Data,
    pub deliveries: &'a Deliveries,
    pub locks: &'a Locks,
    pub connection: &'a Connection,
    pub index: u64,
    /// The stored key that the operation begins with.
    pub number: u64,
}

impl Shared<'_> {
    pub(super) async fn run(&self, client: &mut Client, index: u64) -> Result<()> {
        let Self { plan, data, deliveries, locks, .. } = self;
        if plan.compacts && index == 0 {
            let request = CompactionRequest { revision: data.history_start(), physical: false };
            self.root.unary::<()>(method!("KV/Compact"), &request).await?;
        }
        let Client { endpoint, connection, watches, renewals } = client;
        let chance = hash(hash(plan.seed) ^ index);
        let number = data.keys.shuffled(hash(chance) % plan.hot_keys);
        let it = Operation { plan, data, deliveries, locks, connection, index, number };
        match choose(&plan.mix, chance) {
            Call::List(list) => it.list(list).await,
            Call::Put { prev_kv } => it.put(prev_kv).await,
            Call::Create => it.create().await,
            Call::Delete { keys, prev_kv } => it.delete(keys, prev_kv).await,
            Call::Txn { compares, reads, puts } => it.txn(compares, reads, puts).await,
            Call::Resume(resume) => watches::resume(connection, data, number, resume).await,
            Call::Watch => watch(it.stream(watches, method!("Watch/Watch")).await?).await,
            Call::Grant => it.grant().await.map(drop),
            Call::Revoke => it.revoke().await,
            Call::KeepAlive => {
                let stream = it.stream(renewals, method!("Lease/LeaseKeepAlive")).await?;
                leases::renew(stream, it.stored_lease(), TTL).await
            }
            Call::TimeToLive => it.time_to_live().await,
            Call::Leases => it.leases().await,
            Call::Lock => it.lock().await,
            Call::Election => it.elect().await,
            Call::Connect => {
                let new = Connection::open_with(endpoint, self.servers.tls()).await?;
                Operation { connection: &new.with_token_of(connection), ..it }.list(List::GET).await
            }
            Call::MemberList => {
                let request = MemberListRequest { linearizable: true };
                let MemberListResponse { members, .. } =
                    self.root.unary(method!("Cluster/MemberList"), &request).await?;
                ensure!(members.len() == plan.members, "{} members were listed", members.len());
                Ok(())
            }
            Call::Status => is_leader(&self.root).await.map(drop),
            Call::Hash => {
                let HashResponse { hash, .. } =
                    self.root.unary(method!("Maintenance/Hash"), &HashRequest {}).await?;
                ensure!(hash != 0, "the database has no hash");
                Ok(())
            }
            Call::HashKv => {
                let HashKvResponse { hash, .. } = self
                    .root
                    .unary(method!("Maintenance/HashKV"), &HashKvRequest::default())
                    .await?;
                let is_stable = hash == *self.first_hash.get_or_init(|| hash);
                ensure!(is_stable || plan.writes(), "the hash of the keys changed without a write");
                Ok(())
            }
        }
    }
}

impl Operation<'_> {
    /// A client opens each kind of stream once.
    async fn stream<'a>(
        &self,
        slot: &'a mut Option<connection::Call>,
        method: Uri,
    ) -> Result<&'a mut connection::Call> {
        let stream = match slot.take() {
            Some(stream) => stream,
            None => self.connection.stream(method).await?,
        };
        Ok(slot.insert(stream))
    }
}

fn choose(mix: &[(Call, u64)], chance: u64) -> Call {
    let calls = mix.iter().flat_map(|(call, weight)| std::iter::repeat_n(call, *weight as usize));
    let position = chance as usize % calls.clone().count();
    *calls.clone().nth(position).expect("the position is below the count")
}

async fn watch(stream: &mut connection::Call) -> Result<()> {
    stream.send(&WatchRequest::from(WatchCreateRequest::key("unwritten")))?;
    let WatchResponse { watch_id, created, canceled, .. } = stream.receive().await?;
    ensure!(created && !canceled, "a watcher was not created");
    let cancel = RequestUnion::CancelRequest(WatchCancelRequest { watch_id });
    stream.send(&WatchRequest { request_union: Some(cancel) })?;
    ensure!(stream.receive::<WatchResponse>().await?.canceled, "a watcher did not end");
    Ok(())
}

pub(super) async fn is_leader(root: &Connection) -> Result<bool> {
    let StatusResponse { header, leader, .. } =
        root.unary(method!("Maintenance/Status"), &StatusRequest {}).await?;
    ensure!(leader != 0, "a member knows no leader");
    Ok(header.is_some_and(|header| header.member_id == leader))
}
