//! Gives a member more changes than it keeps in its list of recent ones, and reads far behind that list.

use detcd_api::etcdserverpb::range_request::SortOrder;
use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;

use super::{Experiment, Lab, compact, settings};
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "long histories",
    settings: |dice| settings(1, |it| it.sizes.compaction_rows = *dice.pick(&[100, 100_000])),
    perform: |lab| perform(lab).boxed(),
};

const BATCH: usize = 128;
const BATCHES: usize = 44;
pub(super) const STEPS: &str =
    "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds_count";

fn key(number: usize) -> String {
    format!("{number:04}")
}

async fn perform(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let (mut kv, numbers) = (client.kv(), lab.dice.shuffled((0..BATCH * BATCHES).collect()));
    for batch in numbers.chunks(BATCH) {
        let success = batch.iter().map(|it| PutRequest::new(key(*it), "").into()).collect();
        succeed("a transaction", kv.txn(TxnRequest { success, ..Default::default() })).await?;
    }
    for batches in 0..=BATCHES {
        // Some ranges end before they start.
        let [start, end] = [(); 2].map(|()| lab.dice.index(numbers.len()));
        let range = RangeRequest {
            revision: batches as i64 + 1,
            limit: 2,
            count_only: lab.dice.percent(50),
            sort_order: (*lab.dice.pick(&[SortOrder::None, SortOrder::Descend])).into(),
            ..RangeRequest::between(key(start), key(end))
        };
        let due = numbers[..batches * BATCH].iter().filter(|it| (start..end).contains(it)).count();
        let given = succeed("a read", kv.range(range.clone())).await?.count;
        require(given == due as i64, || format!("{range:?} counts {given} keys instead of {due}"))?;
    }
    let nothing = DeleteRangeRequest::between(key(numbers.len()), key(0));
    let deleted = succeed("a deletion", kv.delete_range(nothing)).await?.deleted;
    require(deleted == 0, || format!("a reversed range deletes {deleted} keys"))?;

    let header = succeed("a deletion", kv.delete_range(DeleteRangeRequest::all())).await?.header;
    compact(&client, header.unwrap_or_default().revision).await?;
    let steps = Metrics::parse(&lab.get(1, "/metrics").await?).sum(STEPS) as usize;
    let keys_max = lab.config.sizes.compaction_rows.min(lab.config.sizes.chunk_rows);
    require(steps * keys_max >= numbers.len(), || {
        format!("a compaction visits {} keys in {steps} steps", numbers.len())
    })
}
