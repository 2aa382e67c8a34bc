//! The drill that compares the work of each request in a small store with its work in a large one.
//!
//! Computation takes no simulated time, so the drill measures two side effects of work: the allocated bytes, and the
//! time that a scan of the keys spends in its pauses between chunks.

use std::time::Duration;

use detcd_api::Client;
use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::*;
use detcd_node::grpc::Channel;
use futures_util::future::try_join_all;

use super::requests::{accepted, answer, next_message};
use super::watches::{next, watch};
use super::{Instructor, churn};
use crate::run::operator::mistakes::{Checked, Trouble, require};

const PREFIX: &str = "scaling/";
const FEW_KEYS: u32 = 32;
const GROWTH: u32 = 12;
const CHUNK_ROWS_MAX: usize = 8;
/// Each snapshot causes a commit, so frequent snapshots would fall into all repetitions of a write.
const SNAPSHOT_COUNT_MIN: u64 = 20;
/// How much more a request may cost than its complexity explains.
const TOLERANCE: u32 = 2;
/// Each message has a random latency.
const JITTER: Duration = Duration::from_millis(15);
/// A commit or a heartbeat may fall into a measurement, so the drill takes the minimum of this many.
const REPETITIONS: usize = 3;

#[derive(Debug, Clone, Copy)]
enum Task {
    Get,
    FirstPage,
    Count,
    Put,
    Lease,
    List,
    Newest,
    Replay,
    Hash,
    Snapshot,
    Defragment,
}

impl Task {
    const CONSTANT: [Self; 5] = [Self::Get, Self::FirstPage, Self::Count, Self::Put, Self::Lease];
    const LINEAR: [Self; 6] =
        [Self::List, Self::Newest, Self::Replay, Self::Hash, Self::Snapshot, Self::Defragment];
}

#[derive(Debug, Clone, Copy)]
struct Work {
    time: Duration,
    allocated_bytes: u64,
    read_bytes: u64,
}

/// The keys of the drill, and the connection to the measured member.
struct Store {
    client: Client<Channel>,
    keys: u32,
    first_revision: i64,
}

impl Instructor {
    pub(super) async fn scaling(&mut self) -> Checked {
        let has_large_chunks = self.plan.sizes.chunk_rows.is_none_or(|rows| rows > CHUNK_ROWS_MAX);
        if has_large_chunks || self.plan.quota > 0 || !self.plan.auto_compaction.is_zero() {
            return Err(Trouble::Unsuitable);
        }
        if self.plan.snapshot_count < SNAPSHOT_COUNT_MIN {
            return Err(Trouble::Unsuitable);
        }
        let member = self.any_member();
        self.await_service(member).await?;
        let mut store = Store::empty(self.connect(member).await?).await?;
        let constant = Task::CONSTANT.map(|task| (task, TOLERANCE));
        let linear =
            [*self.dice.pick(&Task::LINEAR), Task::Replay].map(|task| (task, TOLERANCE * GROWTH));
        let tasks = || constant.into_iter().chain(linear);
        store.grow_to(FEW_KEYS).await?;
        let mut baseline = Vec::new();
        for (task, _) in tasks() {
            baseline.push(self.measure(member, &store, task).await?);
        }
        store.grow_to(FEW_KEYS * GROWTH).await?;
        for ((task, factor), small) in tasks().zip(baseline) {
            let large = self.measure(member, &store, task).await?;
            // A small cache holds only the few keys. A list of the many keys then needs a buffer for each page.
            let misses_cache = matches!(task, Task::List) && self.plan.sizes.cache_bytes.is_some();
            let pages = if misses_cache { large.read_bytes } else { 0 };
            let is_bounded = large.time <= small.time * factor + JITTER
                && large.allocated_bytes <= small.allocated_bytes * u64::from(factor) + pages;
            require(is_bounded, || {
                format!(
                    "with {GROWTH} times as many keys, {task:?} takes {large:?} instead of {small:?}"
                )
            })?;
        }
        Store::empty(store.client).await.map(drop)
    }

    async fn measure(&self, member: usize, store: &Store, task: Task) -> Checked<Work> {
        let now = || Work {
            time: self.members.world.true_time(),
            allocated_bytes: self
                .members
                .host(member)
                .allocated_bytes()
                .expect("the drill turns the meter on"),
            read_bytes: self.members.host(member).disk().bytes_read(),
        };
        let mut least =
            Work { time: Duration::MAX, allocated_bytes: u64::MAX, read_bytes: u64::MAX };
        for _ in 0..REPETITIONS {
            let before = now();
            store.perform(task).await?;
            let after = now();
            least.time = least.time.min(after.time - before.time);
            least.allocated_bytes =
                least.allocated_bytes.min(after.allocated_bytes - before.allocated_bytes);
            least.read_bytes = least.read_bytes.min(after.read_bytes - before.read_bytes);
        }
        Ok(least)
    }
}

fn key(number: u32) -> String {
    format!("{PREFIX}{number:04}")
}

impl Store {
    async fn empty(client: Client<Channel>) -> Checked<Self> {
        let delete = DeleteRangeRequest::between(key(0), key(9_999));
        accepted("a deletion", answer(client.kv().delete_range(delete)).await)?;
        let first_revision = churn::compact(&client).await?;
        Ok(Self { client, keys: 0, first_revision })
    }

    async fn grow_to(&mut self, keys: u32) -> Checked {
        while self.keys < keys {
            try_join_all((self.keys..self.keys + FEW_KEYS).map(|number| self.put(number))).await?;
            self.keys += FEW_KEYS;
        }
        Ok(())
    }

    async fn put(&self, number: u32) -> Checked {
        let put = PutRequest::new(key(number), [0; 100].as_slice());
        accepted("a put", answer(self.client.kv().put(put)).await).map(drop)
    }

    async fn perform(&self, task: Task) -> Checked {
        let (all, mut maintenance) =
            (RangeRequest::between(key(0), key(9_999)), self.client.maintenance());
        let read =
            async |range| accepted("a read", answer(self.client.kv().range(range)).await).map(drop);
        match task {
            Task::Get => read(RangeRequest::key(key(self.keys / 2))).await,
            Task::FirstPage => read(RangeRequest { limit: 2, ..all }).await,
            Task::Count => read(RangeRequest { count_only: true, ..all }).await,
            Task::List => read(all).await,
            Task::Newest => {
                let (sort_order, sort_target) = (SortOrder::Descend.into(), SortTarget::Mod.into());
                read(RangeRequest { limit: 1, sort_order, sort_target, ..all }).await
            }
            Task::Put => self.put(0).await,
            Task::Lease => {
                let (id, _) = super::leases::grant(&self.client, Duration::from_secs(600)).await?;
                let revoked =
                    answer(self.client.lease().lease_revoke(LeaseRevokeRequest { id })).await;
                accepted("a revocation", revoked).map(drop)
            }
            Task::Replay => {
                let last = WatchCreateRequest::key(key(self.keys - 1));
                let create = WatchCreateRequest { start_revision: self.first_revision, ..last };
                next(&mut watch(&self.client, create).await?).await.map(drop)
            }
            Task::Hash => {
                accepted("a hash", answer(maintenance.hash_kv(HashKvRequest::default())).await)
                    .map(drop)
            }
            Task::Snapshot => {
                let mut parts =
                    accepted("a snapshot", answer(maintenance.snapshot(SnapshotRequest {})).await)?;
                while accepted("a snapshot", next_message(&mut parts).await)?.is_some() {}
                Ok(())
            }
            Task::Defragment => accepted(
                "a defragmentation",
                answer(maintenance.defragment(DefragmentRequest {})).await,
            )
            .map(drop),
        }
    }
}
