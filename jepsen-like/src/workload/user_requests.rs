//! Generates the requests of a user whose permission covers one key.

use super::generate::key;
use crate::dice::Dice;
use crate::history::{
    Blob, Compare, CompareResult, CompareTarget, DeleteRangeRequest, OpId, PutRequest,
    RangeRequest, Request, RequestOp, TxnRequest,
};

/// Draws a request for the key `own`. With `is_foreign`, exactly one part of the request concerns other keys. That
/// part may be in a branch that does not run, because a transaction needs the permissions of both branches.
pub(super) fn user_request(own: &str, is_foreign: bool, op: OpId, dice: &mut Dice) -> Request {
    let own_span = (Blob::from(own), Blob::default());
    let span = match (is_foreign, dice.percent(50)) {
        (false, _) => own_span.clone(),
        (true, true) => (key(0), Blob::default()),
        (true, false) => (Blob::from(own), Blob::from(format!("{own}z").as_str())),
    };
    let request = match dice.weighted(&[55, 10, 25, 10]) {
        0 => operation(span, op, dice),
        1 => txn(span, vec![operation(own_span, op, dice)], dice),
        2 => txn(own_span, vec![operation(span, op, dice)], dice),
        _ => {
            let nested = txn(own_span.clone(), vec![operation(span, op, dice)], dice);
            txn(own_span, vec![nested], dice)
        }
    };
    match request {
        RequestOp::Range(range) => Request::Range(range),
        RequestOp::Put(put) => Request::Put(put),
        RequestOp::DeleteRange(delete) => Request::DeleteRange(delete),
        RequestOp::Txn(txn) => Request::Txn(txn),
    }
}

fn operation((key, range_end): (Blob, Blob), op: OpId, dice: &mut Dice) -> RequestOp {
    let prev_kv = dice.percent(30);
    let puts = if range_end == Blob::default() { 50 } else { 0 };
    match dice.weighted(&[puts, 35, 15]) {
        0 => {
            let value = Blob::from(op.to_string().as_str());
            RequestOp::Put(PutRequest { key, value, prev_kv, ..PutRequest::default() })
        }
        1 => RequestOp::Range(RangeRequest { key, range_end, ..RangeRequest::default() }),
        _ => RequestOp::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv }),
    }
}

/// A transaction that tests whether keys exist, and has `branch` as one of its branches.
fn txn((key, range_end): (Blob, Blob), branch: Vec<RequestOp>, dice: &mut Dice) -> RequestOp {
    let (result, target) = (CompareResult::Greater, CompareTarget::Version(0));
    let compare = vec![Compare { key, range_end, result, target }];
    let (success, failure) =
        if dice.percent(50) { (branch, Vec::new()) } else { (Vec::new(), branch) };
    RequestOp::Txn(TxnRequest { compare, success, failure })
}
