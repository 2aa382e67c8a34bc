//! The drill that looks for leaks under each kind of workload.
//!
//! The allocator counts every byte of a member, so a few rounds show even a small leak. Buffers and tables also grow,
//! but not in every round. So the drill misses a leak into a table that doubles; `overwrites` finds that for puts.

use std::collections::BTreeMap;
use std::time::Duration;

use detcd_api::etcdserverpb::request_op::Request;
use detcd_api::etcdserverpb::*;
use detcd_api::v3electionpb::{CampaignRequest, ResignRequest};
use detcd_api::v3lockpb::{LockRequest, UnlockRequest};
use detcd_api::{Client, Error};
use detcd_node::grpc::Channel;
use futures_util::stream;
use openraft_rt::AsyncRuntime;
use prost::Message;
use sim::SimRuntime;

use super::leases::{grant, renew};
use super::login::{Login, ROOT, enable_auth};
use super::requests::{accepted, answer};
use super::watches::{next, watch};
use super::{Instructor, PATIENCE, raw};
use crate::run::operator::mistakes::{Checked, Trouble, require};
use crate::workload::{Connection, Protocol, methods, random_message};

/// The repetitions in one round.
const REPETITIONS: u64 = 64;
/// The growth that sets a new record: a pointer per repetition.
const LEAK_BYTES: u64 = 8 * REPETITIONS;
/// A leak is reported after this many growing rounds in a row. Under random requests, the memory of a correct member
/// can grow for more than ten rounds.
const RECORDS: u32 = 25;
const SEGMENT_BYTES_MAX: u64 = 4 << 10;
/// Time for the commit of the database, and for the end of closed connections.
const REST: Duration = Duration::from_millis(1_200);

#[derive(Debug, Clone, Copy)]
enum Activity {
    NewKeys,
    Transactions,
    Leases,
    Locks,
    Elections,
    Watches,
    Connections,
    Accounts,
    /// Watch streams that a logged-in user opens and closes.
    Logins,
    /// Random requests that change nothing.
    Queries,
}

const ACTIVITIES: [Activity; 10] = [
    Activity::NewKeys,
    Activity::Transactions,
    Activity::Leases,
    Activity::Locks,
    Activity::Elections,
    Activity::Watches,
    Activity::Connections,
    Activity::Accounts,
    Activity::Logins,
    Activity::Queries,
];
const QUERIES: [&str; 10] = [
    "Range",
    "RangeStream",
    "Watch",
    "Observe",
    "LeaseKeepAlive",
    "LeaseTimeToLive",
    "Status",
    "HashKV",
    "UserGet",
    "MemberList",
];

/// The highest use of one resource, and the number of rounds in a row that have raised it.
#[derive(Default)]
struct Record {
    bytes: u64,
    streak: u32,
}

impl Instructor {
    pub(super) async fn churn(&mut self) -> Checked {
        // A log grows until a snapshot lets the member remove its first segment.
        let has_large_segments =
            self.plan.sizes.segment_bytes.is_none_or(|bytes| bytes > SEGMENT_BYTES_MAX);
        if self.plan.quota > 0 || self.plan.snapshot_count > REPETITIONS || has_large_segments {
            return Err(Trouble::Unsuitable);
        }
        let (member, activity) = (self.any_member(), *self.dice.pick(&ACTIVITIES));
        self.await_service(member).await?;
        let client = self.connect(member).await?;
        let mut records = BTreeMap::<String, Record>::new();
        if self.dice.percent(30) {
            // A defragmentation must release everything that it has held.
            let defragmented = answer(client.maintenance().defragment(DefragmentRequest {})).await;
            accepted("a defragmentation", defragmented)?;
        }
        for round in 0.. {
            let root = match activity {
                Activity::Logins => Some(enable_auth(&client, self.channel(member).await?).await?),
                _ => None,
            };
            for repetition in 0..REPETITIONS {
                let name = format!("churn-{round:04}-{repetition:02}");
                self.act(activity, member, &client, root.as_ref(), name).await?;
            }
            if let Some(root) = root {
                root.change("AuthDisable", AuthDisableRequest {}).await?;
                let delete = AuthUserDeleteRequest { name: ROOT.to_owned() };
                accepted("deleting root", answer(client.auth().user_delete(delete)).await)?;
            }
            compact(&client).await?;
            SimRuntime::sleep(REST).await;
            for (name, bytes) in self.usage() {
                let record = records.entry(name.clone()).or_default();
                record.streak =
                    if bytes >= record.bytes + LEAK_BYTES { record.streak + 1 } else { 0 };
                record.bytes = record.bytes.max(bytes);
                if record.streak > RECORDS {
                    return Err(Trouble::Violation(format!(
                        "{name} grows in {RECORDS} rounds of {activity:?} in a row, to {bytes} bytes"
                    )));
                }
            }
            // Only a resource that has grown in every round can still become a finding.
            if records.values().all(|record| record.streak <= round) {
                break;
            }
        }
        Ok(())
    }

    fn usage(&self) -> Vec<(String, u64)> {
        let mut usage = Vec::new();
        for member in self.members.all() {
            let memory = self.members.host(member).live_bytes();
            usage.extend(memory.map(|bytes| (format!("the memory of member {member}"), bytes)));
            usage.push((
                format!("the disk of member {member}"),
                self.members.cluster.disk_bytes(member),
            ));
        }
        usage
    }

    /// Does the activity once, under a name that is never used again.
    async fn act(
        &mut self,
        activity: Activity,
        member: usize,
        client: &Client<Channel>,
        root: Option<&Login>,
        name: String,
    ) -> Checked {
        let (mut kv, put) = (client.kv(), PutRequest::new(name.clone(), [0; 200].as_slice()));
        let delete = DeleteRangeRequest::key(name.clone());
        let end = if self.dice.percent(50) { format!("{name}/") } else { String::new() };
        let create = WatchCreateRequest::between(name.clone(), end);
        match activity {
            Activity::NewKeys => {
                accepted("a put", answer(kv.put(put)).await)?;
                accepted("a deletion", answer(kv.delete_range(delete)).await).map(drop)
            }
            Activity::Transactions => {
                let requests = [
                    Request::RequestPut(PutRequest { key: "churn".into(), ..put }),
                    Request::RequestRange(RangeRequest::key("churn")),
                    Request::RequestDeleteRange(delete),
                ];
                let success = requests.map(|request| RequestOp { request: Some(request) }).into();
                accepted(
                    "a transaction",
                    answer(kv.txn(TxnRequest { success, ..Default::default() })).await,
                )
                .map(drop)
            }
            Activity::Leases | Activity::Locks | Activity::Elections => {
                use_lease(activity, client, put).await
            }
            Activity::Watches => {
                let mut events = watch(client, create).await?;
                accepted("a put", answer(kv.put(put)).await)?;
                next(&mut events).await?;
                accepted("a deletion", answer(kv.delete_range(delete)).await).map(drop)
            }
            Activity::Connections => watch(&self.connect(member).await?, create).await.map(drop),
            Activity::Logins => {
                let requests = stream::iter([WatchRequest::from(create)]);
                let request = root.expect("each round logs in").sign(requests);
                let mut events = accepted("a watch", answer(client.watch().watch(request)).await)?;
                require(!next(&mut events).await?.canceled, || "root's watch is refused".to_owned())
            }
            Activity::Accounts => {
                let mut auth = client.auth();
                accepted(
                    "adding a role",
                    answer(auth.role_add(AuthRoleAddRequest { name: name.clone() })).await,
                )?;
                accepted(
                    "deleting a role",
                    answer(auth.role_delete(AuthRoleDeleteRequest { role: name })).await,
                )
                .map(drop)
            }
            Activity::Queries => {
                let method = methods::named(self.dice.pick::<&str>(&QUERIES));
                let request =
                    random_message::draw(&method.input(), 1, &mut self.dice).encode_to_vec();
                let connection = Connection::new(self.channel(member).await?, Protocol::default());
                // Refusals and cancelled calls must not leak either.
                let _ = raw::call(
                    &connection,
                    &methods::grpc_path(method),
                    None,
                    request.into(),
                    PATIENCE / 100,
                )
                .await;
                Ok(())
            }
        }
    }
}

async fn use_lease(activity: Activity, client: &Client<Channel>, put: PutRequest) -> Checked {
    let (lease, _) = grant(client, Duration::from_secs(600)).await?;
    let name = put.key.clone();
    match activity {
        Activity::Locks => {
            let key =
                accepted("a lock", answer(client.lock().lock(LockRequest { name, lease })).await)?
                    .key;
            accepted("an unlock", answer(client.lock().unlock(UnlockRequest { key })).await)?;
        }
        Activity::Elections => {
            let campaign = CampaignRequest { name, lease, value: put.value };
            let leader =
                accepted("a campaign", answer(client.election().campaign(campaign)).await)?.leader;
            accepted(
                "a resignation",
                answer(client.election().resign(ResignRequest { leader })).await,
            )?;
        }
        _ => {
            accepted("a put", answer(client.kv().put(PutRequest { lease, ..put })).await)?;
            accepted("a renewal", renew(client, lease).await)?;
        }
    }
    let revocation = LeaseRevokeRequest { id: lease };
    accepted("a revocation", answer(client.lease().lease_revoke(revocation)).await).map(drop)
}

/// Removes the history, and returns the compacted revision.
pub(super) async fn compact(client: &Client<Channel>) -> Checked<i64> {
    // A compaction keeps the deletions of its own revision.
    let put = accepted("a put", answer(client.kv().put(PutRequest::new("churn", ""))).await)?;
    let revision = put.header.unwrap_or_default().revision;
    let request = CompactionRequest { revision, physical: true };
    let compacted = SimRuntime::timeout(20 * PATIENCE, client.kv().compact(request)).await;
    match compacted
        .map_err(|_| Trouble::Violation("a physical compaction does not end".to_owned()))?
    {
        // An automatic compaction was first.
        Err(status) if Error::from_status(&status) == Some(Error::Compacted) => Ok(revision),
        answer => accepted("a physical compaction", answer).map(|_| revision),
    }
}
