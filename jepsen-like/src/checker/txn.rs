//! Iterators over the operations of a transaction, including those of its nested transactions.
//!
//! The traversal is pre-order: a nested transaction comes before the operations inside it.

use crate::history::{RequestOp, ResponseOp, TxnRequest, TxnResponse};

/// All operations of a transaction, in both branches.
pub(super) fn operations(txn: &TxnRequest) -> impl Iterator<Item = &RequestOp> {
    DepthFirst::new(txn.branches(), |operation| match operation {
        RequestOp::Txn(inner) => Some(inner.branches()),
        RequestOp::Range(_) | RequestOp::Put(_) | RequestOp::DeleteRange(_) => None,
    })
}

pub(super) fn responses(txn: &TxnResponse) -> impl Iterator<Item = &ResponseOp> {
    DepthFirst::new(txn.responses.iter(), |response| match response {
        ResponseOp::Txn(inner) => Some(inner.responses.iter()),
        ResponseOp::Range(_) | ResponseOp::Put(_) | ResponseOp::DeleteRange(_) => None,
    })
}

/// The operations that the store executed, with their responses.
pub(super) fn executed<'h>(
    txn: &'h TxnRequest,
    response: &'h TxnResponse,
) -> impl Iterator<Item = (&'h RequestOp, &'h ResponseOp)> {
    fn taken<'h>(
        txn: &'h TxnRequest,
        response: &'h TxnResponse,
    ) -> impl Iterator<Item = (&'h RequestOp, &'h ResponseOp)> {
        let branch = if response.succeeded { &txn.success } else { &txn.failure };
        branch.iter().zip(&response.responses)
    }
    DepthFirst::new(taken(txn, response), |pair| match pair {
        (RequestOp::Txn(inner), ResponseOp::Txn(answer)) => Some(taken(inner, answer)),
        _ => None,
    })
}

/// Iterates over a tree. `inner` returns the children of an item, if it can have children.
struct DepthFirst<I: Iterator> {
    /// A stack with the unvisited items of each nesting level, the outermost first.
    levels: Vec<I>,
    inner: fn(I::Item) -> Option<I>,
}

impl<I: Iterator> DepthFirst<I> {
    fn new(items: I, inner: fn(I::Item) -> Option<I>) -> Self {
        Self { levels: vec![items], inner }
    }
}

impl<I: Iterator<Item: Copy>> Iterator for DepthFirst<I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        loop {
            let Some(item) = self.levels.last_mut()?.next() else {
                self.levels.pop();
                continue;
            };
            self.levels.extend((self.inner)(item));
            return Some(item);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{PutRequest, PutResponse};

    fn put(key: &str) -> RequestOp {
        RequestOp::Put(PutRequest { key: key.into(), ..PutRequest::default() })
    }

    fn keys<'h>(operations: impl Iterator<Item = &'h RequestOp>) -> Vec<String> {
        let key = |operation: &RequestOp| match operation {
            RequestOp::Put(put) => put.key.to_string(),
            _ => "txn".to_owned(),
        };
        operations.map(key).collect()
    }

    #[test]
    fn nested_operations_come_in_their_place_and_only_one_branch_is_executed() {
        let inner =
            TxnRequest { success: vec![put("b")], failure: vec![put("c")], ..Default::default() };
        let success = vec![put("a"), RequestOp::Txn(inner), put("d")];
        let txn = TxnRequest { success, failure: vec![put("e")], ..Default::default() };
        assert_eq!(keys(operations(&txn)), ["a", "txn", "b", "c", "d", "e"]);

        let done = || ResponseOp::Put(PutResponse::default());
        let inner = TxnResponse { succeeded: false, responses: vec![done()], ..Default::default() };
        let all = vec![done(), ResponseOp::Txn(inner), done()];
        let response = TxnResponse { succeeded: true, responses: all, ..Default::default() };
        let pairs = executed(&txn, &response);
        assert_eq!(keys(pairs.map(|(operation, _)| operation)), ["a", "txn", "c", "d"]);
        assert_eq!(responses(&response).count(), 4);
    }
}
