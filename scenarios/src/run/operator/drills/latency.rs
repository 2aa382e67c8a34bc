//! The drill in which no request may wait for a timer.
//!
//! Heartbeats, retries and periodic commits hide a lost wake-up: the answer is still correct, but late.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::watch_request::RequestUnion;
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use futures_util::{StreamExt, stream};
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;
use tonic::{Response, Status, Streaming};

use super::Instructor;
use super::requests::{accepted, answer};
use crate::run::checks::findings::seconds;
use crate::run::operator::mistakes::{Checked, Trouble, require};

const KEY: &str = "latency";
/// Several round trips and syncs fit into this time, but the default heartbeat interval does not.
const LIMIT: Duration = Duration::from_millis(45);
/// The limit of a request that commits or reads the database.
const DATABASE_LIMIT: Duration = Duration::from_millis(400);
/// The limit of the first compaction, which removes the history of the whole run.
const HISTORY_LIMIT: Duration = Duration::from_secs(60);

/// The longest pause between two appends.
const BACKOFF: Duration = Duration::from_millis(100);

/// Sends requests to one member.
struct Stopwatch {
    member: usize,
    client: Client<Channel>,
}

impl Instructor {
    /// The first put is not timed: openraft pauses between appends until one of them has succeeded.
    pub(super) async fn quick_keys(&self, member: usize) -> Checked {
        let stopwatch = Stopwatch { member, client: self.connect(member).await? };
        accepted("a put", answer(stopwatch.client.kv().put(PutRequest::new(KEY, ""))).await)?;
        SimRuntime::sleep(BACKOFF).await;
        stopwatch.keys().await
    }

    pub(super) async fn latency(&mut self) -> Checked {
        for member in self.members.all() {
            let stopwatch = Stopwatch { member, client: self.connect(member).await? };
            stopwatch.keys().await?;
            stopwatch.lease().await?;
        }
        let member = self.any_member();
        let stopwatch = Stopwatch { member, client: self.connect(member).await? };
        // An automatic compaction could overtake those of the drill.
        if self.plan.auto_compaction.is_zero() {
            stopwatch.compact(HISTORY_LIMIT).await?;
            stopwatch.compact(DATABASE_LIMIT).await?;
        }
        stopwatch.put().await?;
        let mut maintenance = stopwatch.client.maintenance();
        let snapshot = maintenance.snapshot(SnapshotRequest {});
        stopwatch.time("a snapshot", DATABASE_LIMIT, snapshot).await.map(drop)
    }
}

impl Stopwatch {
    async fn keys(&self) -> Checked {
        let create = WatchCreateRequest { key: KEY.into(), ..Default::default() };
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let requests = stream::iter([create]).chain(stream::pending());
        let mut events = self.time("a watch", LIMIT, self.client.watch().watch(requests)).await?;
        self.next("the confirmation of a watch", &mut events).await?;
        self.put().await?;
        self.next("an event", &mut events).await?;
        let range = RangeRequest { key: KEY.into(), ..Default::default() };
        self.time("a read", LIMIT, self.client.kv().range(range)).await?;
        self.time("a transaction", LIMIT, self.client.kv().txn(TxnRequest::default())).await?;
        let list = MemberListRequest { linearizable: true };
        self.time("a member list", LIMIT, self.client.cluster().member_list(list)).await.map(drop)
    }

    async fn lease(&self) -> Checked {
        let mut leases = self.client.lease();
        let grant = leases.lease_grant(LeaseGrantRequest { ttl: 60, id: 0 });
        let id = self.time("a lease grant", LIMIT, grant).await?.id;
        let renewals = stream::iter([LeaseKeepAliveRequest { id }]).chain(stream::pending());
        let mut renewed =
            self.time("a lease stream", LIMIT, leases.lease_keep_alive(renewals)).await?;
        self.next("a renewal", &mut renewed).await?;
        let asking = leases.lease_time_to_live(LeaseTimeToLiveRequest { id, keys: true });
        self.time("the time of a lease", LIMIT, asking).await?;
        let revoking = leases.lease_revoke(LeaseRevokeRequest { id });
        self.time("a revocation", LIMIT, revoking).await.map(drop)
    }

    async fn compact(&self, limit: Duration) -> Checked {
        let request = CompactionRequest { revision: self.put().await?, physical: true };
        self.time("a physical compaction", limit, self.client.kv().compact(request)).await.map(drop)
    }

    /// Returns the revision.
    async fn put(&self) -> Checked<i64> {
        let put = self.time("a put", LIMIT, self.client.kv().put(PutRequest::new(KEY, ""))).await?;
        Ok(put.header.unwrap_or_default().revision)
    }

    async fn next<T>(&self, name: &str, responses: &mut Streaming<T>) -> Checked {
        let next = async { responses.message().await.map(Response::new) };
        require(self.time(name, LIMIT, next).await?.is_some(), || {
            format!("member {} ends the stream before {name}", self.member)
        })
    }

    async fn time<T>(
        &self,
        name: &str,
        limit: Duration,
        call: impl Future<Output = Result<Response<T>, Status>> + Send,
    ) -> Checked<T> {
        let answer = SimRuntime::timeout(limit, call).await.map_err(|_| {
            let (member, limit) = (self.member, seconds(limit));
            Trouble::Violation(format!("{name} takes more than {limit} on member {member}"))
        })?;
        accepted(name, answer.map(Response::into_inner))
    }
}
