//! Limits the keys and bytes below one prefix.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::SeqCst;

use detcd_config::{ClientLimit, LimitSubject};
use detcd_machine::TxnOp;
use detcd_runtime::Runtime;
use detcd_state::{PrefixUsage, ReadError, State};
use tokio::sync::Mutex;

#[derive(Debug)]
pub(super) struct Size {
    prefix: String,
    usage: Mutex<PrefixUsage>,
    in_flight: Arc<InFlight>,
}

/// The growth by the admitted writes that this member has not applied yet.
#[derive(Debug, Default)]
struct InFlight {
    keys: AtomicI64,
    bytes: AtomicI64,
}

/// Counts a write as in flight until it is dropped.
#[derive(Debug, Default)]
pub(crate) struct Growth {
    in_flight: Arc<InFlight>,
    keys: i64,
    bytes: i64,
}

impl Size {
    pub(super) fn of(limit: &ClientLimit) -> Option<Self> {
        let (LimitSubject::Prefix(prefix), Some(_)) = (&limit.subject, limit.keys.or(limit.bytes))
        else {
            return None;
        };
        let usage = Mutex::new(PrefixUsage::new(prefix));
        Some(Self { prefix: prefix.clone(), usage, in_flight: Arc::default() })
    }

    /// The inner error names the exceeded limit. A write that adds nothing always passes.
    pub(super) async fn admit<R: Runtime>(
        &self,
        state: &State<R>,
        limit: &ClientLimit,
        operations: &[&TxnOp],
    ) -> Result<Result<Growth, String>, ReadError> {
        let (keys, bytes) = self.growth(state, operations).await?;
        if (keys, bytes) == (0, 0) {
            return Ok(Ok(Growth::default()));
        }
        let (mut usage, in_flight) = (self.usage.lock().await, Arc::clone(&self.in_flight));
        // The state is read after these sums. A write that ends in between counts twice, but is never missed.
        let all_keys = keys + in_flight.keys.fetch_add(keys, SeqCst);
        let all_bytes = bytes + in_flight.bytes.fetch_add(bytes, SeqCst);
        let growth = Growth { in_flight, keys, bytes };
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

    /// The most keys and bytes that the puts can add, whichever branches run.
    async fn growth<R: Runtime>(
        &self,
        state: &State<R>,
        operations: &[&TxnOp],
    ) -> Result<(i64, i64), ReadError> {
        let mut sizes = BTreeMap::new();
        for op in operations {
            if let TxnOp::Put(put) = op
                && put.key.starts_with(self.prefix.as_bytes())
            {
                let size = sizes.entry(put.key.clone()).or_insert(0);
                *size = ((put.key.len() + put.value.len()) as i64).max(*size);
            }
        }
        let (mut keys, mut bytes) = (0, 0);
        for (key, size) in sizes {
            let old = state.key_size(&key).await?;
            keys += i64::from(old.is_none());
            bytes += (size - old.unwrap_or(0)).max(0);
        }
        Ok((keys, bytes))
    }
}

impl Drop for Growth {
    fn drop(&mut self) {
        self.in_flight.keys.fetch_sub(self.keys, SeqCst);
        self.in_flight.bytes.fetch_sub(self.bytes, SeqCst);
    }
}
