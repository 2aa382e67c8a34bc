//! Reads with every combination of options: alone, in a read-only transaction, and after a write in a transaction.
//!
//! Each of the three ways finds its rows with its own code. All must give the same answer.

use detcd_api::etcdserverpb::response_op::Response;
use detcd_api::etcdserverpb::*;
use futures_util::FutureExt;

use super::{Experiment, Lab, put, settings};
use crate::dice::Dice;
use crate::run::operator::drills::requests::succeed;
use crate::run::operator::mistakes::{Checked, require};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "options of reads",
    settings: |dice| settings(1, |it| it.sizes.chunk_rows = *dice.pick(&[3, 1_000])),
    perform: |lab| perform(lab).boxed(),
};

const KEYS: u64 = 9;
/// Three sort orders, five sort targets, and four options that are on or off.
pub(in crate::run::operator::drills) const COMBINATIONS: i32 = 3 * 5 * 16;

pub(in crate::run::operator::drills) fn combination(
    number: i32,
    revision: i64,
    dice: &mut Dice,
) -> RangeRequest {
    let is_on = |option: i32| (number / 15) & (1 << option) != 0;
    let mut range = RangeRequest {
        sort_order: number % 3,
        sort_target: number / 3 % 5,
        keys_only: is_on(0),
        limit: if is_on(1) { *dice.pick(&[1, 2, 4]) } else { 0 },
        revision: if is_on(2) { revision - dice.pick(&[0, 1, 5]) } else { 0 },
        count_only: dice.percent(5),
        ..RangeRequest::between("0", "9")
    };
    if is_on(3) {
        let bounds = [
            &mut range.min_mod_revision,
            &mut range.max_mod_revision,
            &mut range.min_create_revision,
            &mut range.max_create_revision,
        ];
        *bounds[dice.index(bounds.len())] = revision - dice.pick(&[0, 3, 8]);
    }
    range
}

fn any_write(dice: &mut Dice) -> RequestOp {
    let key = dice.below(KEYS);
    if dice.percent(20) {
        DeleteRangeRequest::between(key.to_string(), (key + dice.between(1..=2)).to_string()).into()
    } else {
        PutRequest::new(key.to_string(), dice.below(100).to_string()).into()
    }
}

async fn perform(mut lab: Lab) -> Checked {
    let client = lab.ready().await?;
    let mut revision = 0;
    for key in 0..KEYS {
        revision = put(&client, &key.to_string(), 1).await?;
    }
    let in_transaction = async |success: Vec<RequestOp>| {
        let txn = TxnRequest { success, ..Default::default() };
        let mut responses = succeed("a transaction", client.kv().txn(txn)).await?.responses;
        Ok(match responses.pop().and_then(|it| it.response) {
            Some(Response::ResponseRange(range)) => Some(RangeResponse { header: None, ..range }),
            _ => None,
        })
    };
    for number in lab.dice.shuffled((0..COMBINATIONS).collect()) {
        let range = combination(number, revision, &mut lab.dice);
        let after_write =
            in_transaction(vec![any_write(&mut lab.dice), range.clone().into()]).await?;
        let read_only = in_transaction(vec![range.clone().into()]).await?;
        let mut alone = succeed("a read", client.kv().range(range.clone())).await?;
        revision = alone.header.take().unwrap_or_default().revision;
        require(after_write == read_only && read_only.as_ref() == Some(&alone), || {
            format!(
                "{range:?} gives {alone:?}, but in transactions {read_only:?} and {after_write:?}"
            )
        })?;
    }
    Ok(())
}
