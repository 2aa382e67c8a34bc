//! Tests read-only transactions that bypass the Raft log. Their result must equal that of `apply`.

use bytes::Bytes;
use detcd_machine::{
    Command, Compare, CompareResult, CompareTarget, Machine, Outcome, Put, Range, Rejection,
    Requester, Txn, TxnOp,
};

use crate::support::Store;

fn two_keys() -> (Machine, Store) {
    let (mut machine, mut store) = (Machine::new(), Store::default());
    for (key, value) in [("a", "1"), ("b", "2")] {
        let put = Put { key: key.into(), value: value.into(), ..Put::default() };
        store.apply(&mut machine, &Command::Put(put));
    }
    (machine, store)
}

fn read(key: &'static str, revision: i64) -> TxnOp {
    TxnOp::Range(Range {
        key: key.into(),
        range_end: Bytes::from_static(b"\0"),
        revision,
        ..Range::default()
    })
}

#[test]
fn read_txn_returns_the_same_result_as_apply_and_changes_nothing() {
    let (mut machine, rows) = two_keys();
    let compare = Compare {
        key: "a".into(),
        range_end: Bytes::new(),
        result: CompareResult::Equal,
        target: CompareTarget::Value("1".into()),
    };
    let nested = Txn { success: vec![read("b", 0)], ..Txn::default() };
    let txn = Txn {
        compare: vec![compare],
        success: vec![read("a", 0), read("a", 2), TxnOp::Txn(nested)],
        failure: Vec::new(),
    };
    assert!(txn.is_read_only());
    let (revision, digest) = (machine.revision(), machine.digest());
    let shown = machine.read_txn(&txn, &rows).expect("the transaction is valid");
    assert!(shown.succeeded);
    assert_eq!((machine.revision(), machine.digest()), (revision, digest));
    let applied = machine.apply(&Requester::Anonymous, &Command::Txn(txn), &rows);
    assert_eq!(applied.outcome, Ok(Outcome::Txn(shown)));
}

#[test]
fn read_only_txn_refuses_a_future_revision() {
    let (machine, rows) = two_keys();
    let txn = Txn { success: vec![read("a", 4)], ..Txn::default() };
    assert_eq!(machine.read_txn(&txn, &rows), Err(Rejection::FutureRevision));
}
