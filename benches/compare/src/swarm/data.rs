//! Writes the store of a plan, and knows what each read must return.
//!
//! During the measurement, a put gives a key the value that it has already. So every read has one correct answer, in
//! any order of the operations. The keys' versions show at the end that no put was lost or repeated.

use std::cell::Cell;

use bytes::Bytes;
use detcd_api::etcdserverpb::{RangeRequest, TxnRequest};

use super::plan::{Content, Plan};
use crate::connection::Connection;
use crate::dataset::{Dataset, put};
use crate::failure::{Result, ensure};
use crate::fields::{self, tag};
use crate::generator::generate;
use crate::pods;
use crate::workloads::leases;

pub(super) const TTL: i64 = 86_400;
/// The keys that operations create. They lie outside the stored keys, and the user may write them.
pub(super) const CREATED: &str = "new/";
const VERIFIED_PAGE_BYTES: u64 = 4_000_000;

pub(super) struct Data {
    pub keys: Dataset,
    /// The revision before the load, and the revision after each version.
    revisions: Vec<i64>,
    /// The number of first versions that reads leave alone, because a compaction removes them.
    compacted: usize,
    /// The puts to each key since the load.
    puts: Vec<Cell<u32>>,
    created: Cell<i64>,
}

/// A key-value with the right value.
pub(super) struct Row {
    pub number: u64,
    pub revision: i64,
    pub version: u64,
}

impl Data {
    pub(super) async fn write(plan: &Plan, client: &Connection) -> Result<Self> {
        let store = plan.store;
        let prefix = format!("{:-<1$}/", "key", store.key_bytes - 11);
        let random = Dataset::new(&prefix, store.keys, store.value_bytes as u32, plan.seed);
        let keys = match store.content {
            Content::Random => random,
            Content::Pods => random.shaped(pods::shape_value),
            Content::Repetitive => random.shaped(|value| value[8..].fill(b'x')),
        };
        let grant = async |(): &mut (), at| leases::grant(client, leases::id(at), TTL).await;
        generate(&mut [(); 100], store.leases, None, grant).await?;
        let (mut revisions, size) = (vec![client.revision().await?], store.keys_per_revision);
        for age in (0..store.versions).rev() {
            generate(&mut [(); 50], store.keys.div_ceil(size), None, async |(), index| {
                let numbers = (index * size..store.keys).take(size as usize);
                let success = numbers
                    .map(|at| if store.is_shuffled { keys.shuffled(at) } else { at })
                    .map(|number| put(keys.key(number), keys.value(number + age)))
                    .collect();
                client.txn(&TxnRequest { success, ..TxnRequest::default() }).await.map(drop)
            })
            .await?;
            revisions.push(client.revision().await?);
        }
        let compacted = if plan.compacts { store.versions as usize - 1 } else { 0 };
        let puts = vec![Cell::new(0); store.keys as usize];
        Ok(Self { keys, revisions, compacted, puts, created: Cell::new(0) })
    }

    /// The first revision that watchers may ask for.
    pub(super) fn history_start(&self) -> i64 {
        self.revisions[self.compacted] + 1
    }

    /// The number of each key's events from [`Self::history_start`] to the end of the load.
    pub(super) fn history_versions(&self) -> u64 {
        (self.revisions.len() - 1 - self.compacted) as u64
    }

    /// The first revision at which all keys exist and can be read.
    pub(super) fn old_revision(&self) -> i64 {
        self.revisions[self.compacted + 1]
    }

    pub(super) fn last_version_start(&self) -> i64 {
        self.revisions[self.revisions.len() - 2] + 1
    }

    pub(super) fn loaded_revision(&self) -> i64 {
        self.revisions[self.revisions.len() - 1]
    }

    /// The keys that enclose `width` keys at or before `number`, and the number of the first of them.
    pub(super) fn span(&self, number: u64, width: u64) -> (u64, Bytes, Bytes) {
        let first = number.min(self.keys.keys.saturating_sub(width));
        let end = if width == 1 { Bytes::new() } else { self.keys.key(first + width) };
        (first, self.keys.key(first), end)
    }

    pub(super) fn count_put(&self, number: u64) {
        self.puts[number as usize].update(|puts| puts + 1);
    }

    pub(super) fn count_created(&self) {
        self.created.update(|keys| keys + 1);
    }

    /// Checks the value of an encoded key-value.
    pub(super) fn row(&self, encoded: &[u8], keys_only: bool) -> Result<Row> {
        let tags = [tag::KV_KEY, tag::KV_MOD_REVISION, tag::KV_VERSION, tag::KV_VALUE];
        let [key, revision, version, value] = fields::find(encoded, tags)?;
        let number = self.keys.number_of(key.bytes).ok_or("a response has an unknown key")?;
        let revision = revision.integer as i64;
        let expected = if keys_only { &[] } else { self.value_at(number, revision) };
        ensure!(value.bytes == expected, "the key {:?} has a wrong value", self.keys.key(number));
        Ok(Row { number, revision, version: version.integer })
    }

    /// The value of the version that was being written at `revision`.
    pub(super) fn value_at(&self, number: u64, revision: i64) -> &[u8] {
        let age = self.revisions.iter().filter(|end| **end >= revision).count().saturating_sub(1);
        self.keys.borrowed_value(number + age as u64)
    }

    /// Checks that a member has every write exactly once.
    pub(super) async fn verify(&self, client: &Connection) -> Result<()> {
        let page = (VERIFIED_PAGE_BYTES / self.keys.value(0).len() as u64).min(10_000);
        for first in (0..self.keys.keys).step_by(page as usize) {
            let end = self.keys.keys.min(first + page);
            let request = RangeRequest::between(self.keys.key(first), self.keys.key(end));
            let kvs = client.range(&request).await?.kvs;
            ensure!(kvs.len() as u64 == end - first, "keys after {:?} are missing", request.key);
            for (number, kv) in (first..).zip(kvs) {
                let puts =
                    self.revisions.len() as i64 - 1 + i64::from(self.puts[number as usize].get());
                ensure!(kv.version == puts, "{:?} has {} of {puts} puts", kv.key, kv.version);
                ensure!(kv.value == self.keys.value(number), "{:?} has a wrong value", kv.key);
            }
        }
        let request = RangeRequest { count_only: true, ..RangeRequest::between(CREATED, "new0") };
        let (found, created) = (client.range(&request).await?.count, self.created.get());
        ensure!(found == created, "{found} of {created} created keys exist");
        Ok(())
    }
}
