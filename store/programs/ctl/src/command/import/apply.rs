//! Writes the changes of an import in transactions that never overwrite a concurrent change.

use bytes::Bytes;
use detcd_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest};

use super::plan::Step;
use super::{batches, keys, refused};
use crate::failure::{Failure, Result};
use crate::progress::Progress;
use crate::session::{Session, repeated, sent};

/// Writes `steps` in batches of at most `ops_max`. Calls `written` with each batch after its transaction commits.
pub(super) async fn all(
    session: &Session,
    steps: &[Step],
    ops_max: usize,
    written: &mut impl FnMut(&[Step]),
) -> Result<()> {
    // Count the key twice, because the transaction has it in both the comparison and the operation.
    let size = |step: &Step| 2 * step.key.len() + step.new.as_ref().map_or(0, Bytes::len);
    let batches = batches(steps, ops_max, size);
    rehearse(session, &batches).await?;
    let (mut progress, mut done) = (Progress::new("importing"), 0);
    for batch in batches {
        progress.at(done as u64, steps.len() as u64);
        let stopped = format!("stopped after {done} of {} changes", steps.len());
        // Do not retry. If the first attempt was committed, the retry's comparisons would fail, and the import would
        // report its own write as a concurrent change.
        let txn = transaction(batch, |step| step.mod_revision);
        let answer = sent!(session, kv.txn(txn)).await.map_err(|failure| {
            let unknown = format!("the next {} may have been written", batch.len());
            failure.because(&format!("{stopped}, and {unknown}; import again to continue"))
        })?;
        if !answer.succeeded {
            return Err(Failure::error(format!(
                "{stopped}, because another client changed {}; review with --dry-run and import again",
                keys(&batch[0].key, batch.len())
            )));
        }
        done += batch.len();
        progress.clear();
        written(batch);
    }
    Ok(())
}

/// A dry run on the server: sends each transaction with comparisons that are always false. The server still checks its
/// request limits and the user's permissions, but writes no key.
async fn rehearse(session: &Session, batches: &[&[Step]]) -> Result<()> {
    let mut progress = Progress::new("checking");
    for (done, batch) in batches.iter().enumerate() {
        progress.at(done as u64, batches.len() as u64);
        let request = transaction(batch, |_| -1);
        repeated!(session, kv.txn(request))
            .await
            .map_err(|failure| refused(failure, "write", &batch[0].key, batch.len()))?;
    }
    Ok(())
}

fn transaction(steps: &[Step], expected_revision: fn(&Step) -> i64) -> TxnRequest {
    let compare =
        steps.iter().map(|step| Compare::modified_at(step.key.clone(), expected_revision(step)));
    let success = steps.iter().map(operation).collect();
    TxnRequest { compare: compare.collect(), success, failure: Vec::new() }
}

fn operation(step: &Step) -> RequestOp {
    let (key, lease) = (step.key.clone(), step.lease);
    match step.new.clone() {
        Some(value) => PutRequest { lease, ..PutRequest::new(key, value) }.into(),
        None => DeleteRangeRequest::key(key).into(),
    }
}
