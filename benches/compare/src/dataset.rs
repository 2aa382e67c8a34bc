//! Numbered keys whose values can be computed again, so that verifying a store needs no copy of its data.

use std::hash::{DefaultHasher, Hasher};

use bytes::Bytes;
use detcd_api::etcdserverpb::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use crate::connection::Connection;
use crate::failure::{Result, ensure};
use crate::fields::{self, tag};
use crate::generator::generate;
use crate::pods;

pub(crate) const PAGE_KEYS: u64 = 10_000;
/// Values repeat only after this many bytes, so that a server gains next to nothing from compressing the repetitions.
const POOL_BYTES: u64 = 32_000_000;
const VALUES_MIN: u64 = 1_000;
const VERIFIED_PAGE_BYTES_MAX: u64 = 32_000_000;
/// A prime above the largest number of keys. Multiplying by it, modulo the number of keys, is therefore a permutation.
const SHUFFLE_PRIME: u64 = 2_654_435_761;
/// Decimal digits of a key's number.
const DIGITS: usize = 10;
const WRITING_CLIENTS: usize = 10;

pub(crate) struct Dataset {
    prefix: String,
    pub keys: u64,
    value_bytes: usize,
    /// The different values, one after another.
    pool: Bytes,
    has_pods: bool,
}

/// The result of checking a range response.
pub(crate) struct Page {
    /// The number that follows the last key.
    pub next: u64,
    pub more: bool,
}

impl Dataset {
    /// Datasets that differ only in `seed` have the same keys but different values.
    pub(crate) fn new(prefix: &str, keys: u64, value_bytes: u32, seed: u64) -> Self {
        // An odd number keeps the repetitions out of step with round numbers of keys.
        let values = keys.max(VALUES_MIN).min(POOL_BYTES / u64::from(value_bytes)) | 1;
        let value_bytes = value_bytes as usize;
        let mut pool = vec![0; values as usize * value_bytes];
        StdRng::seed_from_u64(seed).fill_bytes(&mut pool);
        Self { prefix: prefix.to_owned(), keys, value_bytes, pool: pool.into(), has_pods: false }
    }

    pub(crate) fn of_pods(keys: u64, value_bytes: u32, seed: u64) -> Self {
        let random = Self::new("/registry/pods/", keys, value_bytes, seed);
        Self { has_pods: true, ..random.shaped(pods::shape_value) }
    }

    /// Changes each value.
    pub(crate) fn shaped(self, shape: fn(&mut [u8])) -> Self {
        let mut pool = Vec::from(self.pool);
        pool.chunks_mut(self.value_bytes).for_each(shape);
        Self { pool: pool.into(), ..self }
    }

    /// The inverse of [`Self::key`], except for pods.
    pub(crate) fn number_of(&self, key: &[u8]) -> Option<u64> {
        str::from_utf8(key.strip_prefix(self.prefix.as_bytes())?).ok()?.parse().ok()
    }

    pub(crate) fn key(&self, number: u64) -> Bytes {
        let mut key = Vec::with_capacity(self.prefix.len() + DIGITS);
        self.format_key(number, &mut key);
        key.into()
    }

    fn format_key(&self, number: u64, key: &mut Vec<u8>) {
        key.clear();
        key.extend(self.prefix.as_bytes());
        if self.has_pods {
            pods::append_name(number, key);
        } else {
            key.extend(digits(number));
        }
    }

    pub(crate) fn value(&self, number: u64) -> Bytes {
        self.pool.slice_ref(self.borrowed_value(number))
    }

    pub(crate) fn borrowed_value(&self, number: u64) -> &[u8] {
        &self.pool[number as usize * self.value_bytes % self.pool.len()..][..self.value_bytes]
    }

    /// The number of the key at `position` in a fixed, scattered order of all keys.
    pub(crate) fn shuffled(&self, position: u64) -> u64 {
        position % self.keys * SHUFFLE_PRIME % self.keys
    }

    /// A request for the keys from the number `first` to the end of the dataset.
    pub(crate) fn range_from(&self, first: u64) -> RangeRequest {
        RangeRequest::between(self.key(first), self.key(self.keys))
    }

    /// Splits the shuffled keys into groups of `size`, and returns a transaction that writes the group `index`.
    pub(crate) fn batch(&self, index: u64, size: u64) -> TxnRequest {
        let numbers = (index * size..self.keys).take(size as usize).map(|at| self.shuffled(at));
        let success = numbers.map(|number| put(self.key(number), self.value(number))).collect();
        TxnRequest { success, ..TxnRequest::default() }
    }

    pub(crate) async fn write(&self, endpoints: &[String]) -> Result<()> {
        self.write_on(&Connection::open(&endpoints[0]).await?).await
    }

    pub(crate) async fn write_on(&self, client: &Connection) -> Result<()> {
        // By default, a transaction may have at most 128 operations and 1.5 MiB.
        let size = (1_000_000 / self.value_bytes as u64).clamp(1, 100);
        generate(&mut [(); WRITING_CLIENTS], self.keys.div_ceil(size), None, async |(), index| {
            client.txn(&self.batch(index, size)).await.map(drop)
        })
        .await
        .map(drop)
    }

    /// Checks that an encoded `RangeResponse` has consecutive keys from the number `first` on, with the right values.
    pub(crate) fn check(&self, first: u64, mut response: &[u8], keys_only: bool) -> Result<Page> {
        let mut page = Page { next: first, more: false };
        let mut key = Vec::new();
        while let Some((field_tag, field)) = fields::take(&mut response)? {
            match field_tag {
                tag::RANGE_KVS => {
                    self.format_key(page.next, &mut key);
                    self.check_key_value(page.next, &key, field.bytes, keys_only)?;
                    page.next += 1;
                }
                tag::RANGE_MORE => page.more = field.integer != 0,
                _ => {}
            }
        }
        Ok(page)
    }

    fn check_key_value(
        &self,
        number: u64,
        expected_key: &[u8],
        encoded: &[u8],
        keys_only: bool,
    ) -> Result<()> {
        let [key, value] = fields::find(encoded, [tag::KV_KEY, tag::KV_VALUE])?;
        ensure!(
            key.bytes == expected_key,
            "found {:?} in place of {:?}",
            Bytes::copy_from_slice(key.bytes),
            self.key(number)
        );
        let expected: &[u8] = if keys_only { &[] } else { self.borrowed_value(number) };
        ensure!(value.bytes == expected, "the key {:?} has a wrong value", self.key(number));
        Ok(())
    }

    /// Reads all keys from every member, and checks their values.
    pub(crate) async fn verify(&self, endpoints: &[String]) -> Result<()> {
        for endpoint in endpoints {
            self.verify_on(&Connection::open(endpoint).await?).await?;
        }
        Ok(())
    }

    pub(crate) async fn verify_on(&self, connection: &Connection) -> Result<()> {
        let page_keys = PAGE_KEYS.min(VERIFIED_PAGE_BYTES_MAX / self.value_bytes as u64);
        for first in (0..self.keys).step_by(page_keys as usize) {
            // A page has an end key instead of a limit, because etcd counts all keys up to the end of a range.
            let end = self.keys.min(first + page_keys);
            let page = RangeRequest { range_end: self.key(end), ..self.range_from(first) };
            let next = self.check(first, &connection.range_encoded(&page).await?, false)?.next;
            ensure!(next == end, "the key {:?} is missing", self.key(next));
        }
        Ok(())
    }

    pub(crate) async fn verify_key(&self, client: &Connection, number: u64) -> Result<()> {
        let response = client.range_encoded(&RangeRequest::key(self.key(number))).await?;
        let next = self.check(number, &response, false)?.next;
        ensure!(next == number + 1, "the key {:?} is missing", self.key(number));
        Ok(())
    }

    pub(crate) async fn verify_gone(&self, client: &Connection) -> Result<()> {
        let left = client.range(&RangeRequest { count_only: true, ..self.range_from(0) }).await?;
        ensure!(left.count == 0, "{} keys were not deleted", left.count);
        Ok(())
    }
}

pub(crate) fn hash(number: u64) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write_u64(number);
    hasher.finish()
}

pub(crate) fn digits(mut number: u64) -> [u8; DIGITS] {
    let mut digits = [b'0'; DIGITS];
    for digit in digits.iter_mut().rev() {
        *digit += (number % 10) as u8;
        number /= 10;
    }
    digits
}

pub(crate) fn put(key: Bytes, value: Bytes) -> RequestOp {
    PutRequest::new(key, value).into()
}

/// A transaction that executes `write` if `key` has the given mod revision, and reads `key` if not.
pub(crate) fn if_unchanged(key: Bytes, mod_revision: i64, write: RequestOp) -> TxnRequest {
    let compare = Compare::modified_at(key.clone(), mod_revision);
    let failure = vec![RangeRequest::key(key).into()];
    TxnRequest { compare: vec![compare], success: vec![write], failure }
}
