//! Finds the changes that an import must make.

use bytes::Bytes;
use detcd_api::etcdserverpb::{RangeRequest, RequestOp, TxnRequest, response_op};
use detcd_api::mvccpb::KeyValue;

use super::{batches, refused};
use crate::failure::{Failure, Result};
use crate::key_file::Entries;
use crate::print::changes::Kind;
use crate::progress::Progress;
use crate::scan::Scan;
use crate::session::{Session, repeated};

const PLAN_BYTES_MAX: usize = 2 << 30;

pub(super) struct Options<'a> {
    /// If set, keys under this prefix are deleted unless they are in the file or have a lease.
    pub(super) prune: Option<&'a [u8]>,
    pub(super) ops_max: usize,
    pub(super) keeps_old_values: bool,
}

/// The change of one key.
pub(super) struct Step {
    pub(super) key: Bytes,
    pub(super) old: Option<Bytes>,
    /// `None` deletes the key.
    pub(super) new: Option<Bytes>,
    /// The revision that the key had when it was compared; 0 if it did not exist.
    pub(super) mod_revision: i64,
    pub(super) lease: i64,
}

impl Step {
    pub(super) fn kind(&self) -> Kind {
        match (&self.new, self.mod_revision) {
            (None, _) => Kind::Deleted,
            (Some(_), 0) => Kind::Added,
            (Some(_), _) => Kind::Changed,
        }
    }
}

/// Returns the puts in key order, followed by the deletions. If the file renames a key, the new key is thus written
/// before the old one is deleted, and an interrupted import cannot lose the value.
pub(super) async fn steps(
    session: &Session,
    entries: Entries,
    options: &Options<'_>,
) -> Result<Vec<Step>> {
    let mut plan = Plan { steps: Vec::new(), bytes: 0, keeps_old_values: options.keeps_old_values };
    match options.prune {
        Some(prefix) => plan.compare_prefix(session, entries, prefix).await?,
        None => plan.compare_keys(session, entries, options.ops_max).await?,
    }
    plan.steps.sort_by(|one, other| {
        (one.new.is_none(), &one.key).cmp(&(other.new.is_none(), &other.key))
    });
    Ok(plan.steps)
}

struct Plan {
    steps: Vec<Step>,
    bytes: usize,
    keeps_old_values: bool,
}

impl Plan {
    async fn compare_prefix(
        &mut self,
        session: &Session,
        mut entries: Entries,
        prefix: &[u8],
    ) -> Result<()> {
        let mut scan = Scan::begin(session, prefix, 0).await?;
        let mut progress = Progress::new("comparing");
        while let Some(kv) = scan.next().await? {
            progress.at(scan.done, scan.total);
            let new = entries.remove(&kv.key);
            if new.is_some() || kv.lease == 0 {
                self.add(&kv.key, Some(&kv), new)?;
            }
        }
        entries.into_iter().try_for_each(|(key, value)| self.add(&key, None, Some(value)))
    }

    /// Reads each of the file's keys individually. A range read could include keys that the user may not read.
    async fn compare_keys(
        &mut self,
        session: &Session,
        entries: Entries,
        ops_max: usize,
    ) -> Result<()> {
        let entries: Vec<(Bytes, Bytes)> = entries.into_iter().collect();
        let batches = batches(&entries, ops_max, |(key, value)| key.len() + value.len());
        let mut progress = Progress::new("comparing");
        for (done, batch) in batches.iter().enumerate() {
            progress.at(done as u64, batches.len() as u64);
            let success = batch.iter().map(|(key, _)| get(key)).collect();
            let request = TxnRequest { success, ..TxnRequest::default() };
            let found = repeated!(session, kv.txn(request))
                .await
                .map_err(|failure| refused(failure, "read", &batch[0].0, batch.len()))?;
            for (at, (key, value)) in batch.iter().enumerate() {
                let response = found.responses.get(at).and_then(|op| op.response.as_ref());
                let Some(response_op::Response::ResponseRange(range)) = response else {
                    return Err(Failure::error(
                        "the server did not answer all reads of a transaction",
                    ));
                };
                self.add(key, range.kvs.first(), Some(value.clone()))?;
            }
        }
        Ok(())
    }

    fn add(&mut self, key: &[u8], stored: Option<&KeyValue>, new: Option<Bytes>) -> Result<()> {
        if stored.map(|kv| &kv.value) == new.as_ref() {
            return Ok(());
        }
        // The bytes are copied, because a slice would keep its whole response in memory.
        let key = Bytes::copy_from_slice(key);
        let old =
            stored.filter(|_| self.keeps_old_values).map(|kv| Bytes::copy_from_slice(&kv.value));
        self.bytes += size_of::<Step>() + key.len() + old.as_ref().map_or(0, Bytes::len);
        if self.bytes > PLAN_BYTES_MAX {
            return Err(Failure::error("the changes exceed 2 GiB; import one prefix at a time"));
        }
        let (mod_revision, lease) = stored.map_or((0, 0), |kv| (kv.mod_revision, kv.lease));
        self.steps.push(Step { key, old, new, mod_revision, lease });
        Ok(())
    }
}

fn get(key: &Bytes) -> RequestOp {
    RangeRequest::key(key.clone()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_size_of_a_plan_is_limited() {
        let bytes = PLAN_BYTES_MAX - size_of::<Step>() - 1;
        let mut plan = Plan { steps: Vec::new(), bytes, keeps_old_values: false };
        assert_eq!(
            [b"a", b"b"].map(|key| plan.add(key, None, Some(Bytes::new())).is_ok()),
            [true, false]
        );
    }
}
