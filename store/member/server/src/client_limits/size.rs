//! Limits the keys and bytes of one prefix or user.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::SeqCst;

use detcd_config::{ClientLimit, LimitSubject};
use detcd_machine::TxnOp;
use detcd_runtime::Runtime;
use detcd_state::{PrefixUsage, ReadError, State};
use tokio::sync::Mutex;

use super::key_ranges::{self, KeyRange};
use crate::request_cost::PUT_OVERHEAD_BYTES;

#[derive(Debug, Default)]
pub(super) struct Size {
    usage: Mutex<Usage>,
    in_flight: Arc<InFlight>,
}

#[derive(Debug, Default)]
struct Usage(BTreeMap<KeyRange, PrefixUsage>);

/// The growth by the admitted writes that this member has not applied yet.
#[derive(Debug, Default)]
struct InFlight {
    keys: AtomicI64,
    bytes: AtomicI64,
    /// The size of the new rows, whether or not they replace others.
    written: AtomicI64,
}

/// Counts a write as in flight until it is dropped.
#[derive(Debug, Default)]
pub(crate) struct Growth {
    in_flight: Arc<InFlight>,
    keys: i64,
    bytes: i64,
    written: i64,
}

impl Growth {
    /// The size of all rows in flight; `None` if this write puts nothing.
    pub(super) fn all_written(&self) -> Option<u64> {
        (self.written > 0).then(|| self.in_flight.written.load(SeqCst).cast_unsigned())
    }
}

impl Size {
    pub(super) fn of(limit: &ClientLimit) -> Option<Self> {
        limit.keys.or(limit.bytes).map(|_| Self::default())
    }

    /// The inner error names the exceeded limit. A write that adds nothing always passes.
    pub(super) async fn admit<R: Runtime>(
        &self,
        state: &State<R>,
        limit: &ClientLimit,
        operations: &[&TxnOp],
    ) -> Result<Result<Growth, String>, ReadError> {
        let (keys, bytes, written) = Self::growth(state, &limit.subject, operations).await?;
        if (keys, bytes) == (0, 0) {
            let in_flight = Arc::clone(&self.in_flight);
            in_flight.written.fetch_add(written, SeqCst);
            return Ok(Ok(Growth { in_flight, keys, bytes, written }));
        }
        let (mut usage, in_flight) = (self.usage.lock().await, Arc::clone(&self.in_flight));
        usage.cover(state.with_machine(|it| key_ranges::of(&limit.subject, it.auth())));
        in_flight.written.fetch_add(written, SeqCst);
        // The state is read after these sums. A write that ends in between counts twice, but is never missed.
        let all_keys = keys + in_flight.keys.fetch_add(keys, SeqCst);
        let all_bytes = bytes + in_flight.bytes.fetch_add(bytes, SeqCst);
        let growth = Growth { in_flight, keys, bytes, written };
        if let Some(max) = limit.keys.filter(|_| keys > 0)
            && (all_keys + usage.keys(state).await?).cast_unsigned() > max
        {
            return Ok(Err(format!("{max} keys")));
        }
        if let Some(max) = limit.bytes
            && (all_bytes + usage.bytes(state).await?).cast_unsigned() > max
        {
            return Ok(Err(format!("{max} bytes")));
        }
        Ok(Ok(growth))
    }

    /// The most keys and bytes that the puts can add, whichever branches run, and the size of their rows.
    async fn growth<R: Runtime>(
        state: &State<R>,
        subject: &LimitSubject,
        operations: &[&TxnOp],
    ) -> Result<(i64, i64, i64), ReadError> {
        let prefix = match subject {
            LimitSubject::Prefix(prefix) => prefix,
            LimitSubject::User(_) => "",
        };
        let mut sizes = BTreeMap::new();
        for op in operations {
            if let TxnOp::Put(put) = op
                && put.key.starts_with(prefix.as_bytes())
            {
                let size = sizes.entry(put.key.clone()).or_insert(0);
                *size = ((put.key.len() + put.value.len()) as i64).max(*size);
            }
        }
        let (mut keys, mut bytes, mut written) = (0, 0, 0);
        for (key, size) in sizes {
            let old = state.key_size(&key).await?;
            keys += i64::from(old.is_none());
            bytes += (size - old.unwrap_or(0)).max(0);
            // A put with `ignore_value` writes the old value again.
            written += size.max(old.unwrap_or(0)) + PUT_OVERHEAD_BYTES.cast_signed();
        }
        Ok((keys, bytes, written))
    }
}

impl Usage {
    /// A user's ranges change with the permissions.
    fn cover(&mut self, ranges: Vec<KeyRange>) {
        self.0.retain(|range, _| ranges.binary_search(range).is_ok());
        for range in ranges {
            self.0.entry(range.clone()).or_insert_with(|| PrefixUsage::new(range.0, range.1));
        }
    }

    async fn keys<R: Runtime>(&self, state: &State<R>) -> Result<i64, ReadError> {
        let mut keys = 0;
        for range in self.0.values() {
            keys += range.keys(state).await?;
        }
        Ok(keys)
    }

    async fn bytes<R: Runtime>(&mut self, state: &State<R>) -> Result<i64, ReadError> {
        let mut bytes = 0;
        for range in self.0.values_mut() {
            bytes += range.bytes(state).await?;
        }
        Ok(bytes)
    }
}

impl Drop for Growth {
    fn drop(&mut self) {
        self.in_flight.keys.fetch_sub(self.keys, SeqCst);
        self.in_flight.bytes.fetch_sub(self.bytes, SeqCst);
        self.in_flight.written.fetch_sub(self.written, SeqCst);
    }
}
