//! Sends a put right after each kind of long read. The put must overtake it.
//! A compaction must also take many steps.
//!
//! CPU work takes no simulated time, so only this order shows that a read lets other tasks run between its chunks.

use detcd_api::etcdserverpb::range_request::{SortOrder, SortTarget};
use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;
use futures_util::future::join;

use super::long_history::STEPS;
use super::{Experiment, Lab, compact, put, settings, wait};
use crate::dice::Dice;
use crate::run::operator::drills::monitoring::Metrics;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "long requests",
    settings: |_| {
        settings(1, |it| (it.sizes.chunk_rows, it.sizes.compaction_rows) = (CHUNK, CHUNK))
    },
    perform: |lab| perform(lab).boxed(),
};

const CHUNK: usize = 4;
const BATCH: usize = 128;
const KEYS: usize = 3 * BATCH;
const READS: usize = 6;

/// Draws a read that must visit all keys.
fn draw_scan(dice: &mut Dice) -> RangeRequest {
    let targets = [SortTarget::Version, SortTarget::Create, SortTarget::Mod, SortTarget::Value];
    let all = RangeRequest { keys_only: dice.percent(50), ..RangeRequest::between("0", ":") };
    match dice.below(3) {
        0 => all,
        1 => RangeRequest { min_mod_revision: i64::MAX, ..all },
        _ => RangeRequest {
            limit: 2,
            sort_target: (*dice.pick(&targets)).into(),
            sort_order: (*dice.pick(&[SortOrder::Ascend, SortOrder::Descend])).into(),
            ..all
        },
    }
}

impl Lab {
    async fn expect_overtaking<T>(
        &self,
        case: &str,
        long: impl Future<Output = Checked<T>>,
    ) -> Checked {
        let client = self.connect(1).await?;
        let short = async {
            wait(1).await;
            (put(&client, "other", 0).await, self.now())
        };
        let ((long, long_end), (short, short_end)) =
            join(async { (long.await, self.now()) }, short).await;
        long.and(short)?;
        require(short_end < long_end, || format!("a put waits for {case}"))
    }
}

async fn perform(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    for first in (0..KEYS).step_by(BATCH) {
        let puts = (first..first + BATCH).map(|key| PutRequest::new(key.to_string(), "").into());
        let txn = TxnRequest { success: puts.collect(), ..Default::default() };
        succeed("a transaction", client.kv().txn(txn)).await?;
    }
    for _ in 0..READS {
        let (range, mut kv) = (draw_scan(&mut lab.dice), client.kv());
        let read = succeed("a read", kv.range(range.clone()));
        lab.expect_overtaking(&format!("{range:?}"), read).await?;
    }
    // This compaction removes almost nothing, so only the limit on visited keys ends its steps.
    compact(&client, put(&client, "other", 0).await?).await?;
    let steps = Metrics::parse(&lab.get(1, "/metrics").await?).sum(STEPS) as usize;
    require(steps * CHUNK >= KEYS, || format!("a compaction visits {KEYS} keys in {steps} steps"))
}
