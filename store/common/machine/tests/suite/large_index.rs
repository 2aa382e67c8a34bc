//! Grows an index beyond its list of recent changes, shrinks it again, and compares pages with a model.

use bytes::Bytes;
use detcd_machine::{Command, Compact, DeleteRange, Machine, Put, Range, SortOrder, Txn, TxnOp};

use crate::support::Store;

/// From 20,000 keys on, the index loads nodes into the processor's cache before it searches.
const KEYS: usize = 21_000;
const BATCH: usize = 1_500;
/// Coprime to [`KEYS`], so that its multiples visit every key.
const STRIDE: usize = 7_919;

fn key(number: usize) -> Bytes {
    format!("{number:05}").into()
}

/// `lives` has the revisions at which each key exists.
fn check(machine: &Machine, store: &Store, lives: &[std::ops::Range<i64>]) {
    for revision in machine.compact_revision().max(1)..=machine.revision() {
        let first = (revision * machine.revision()) as usize * STRIDE % KEYS;
        let (end, is_descending) = (KEYS.min(first + BATCH), revision % 2 == 0);
        let sort_order = if is_descending { SortOrder::Descend } else { SortOrder::Ascend };
        let keys = Range { key: key(first), range_end: key(end), ..Range::default() };
        let range = Range { limit: 3, revision, sort_order, ..keys };
        let mut expected: Vec<_> =
            (first..end).filter(|it| lives[*it].contains(&revision)).collect();
        if is_descending {
            expected.reverse();
        }
        let page = store.read(machine, &range, 1_000).expect("the revision is readable");
        assert_eq!((page.count as usize, page.more), (expected.len(), expected.len() > 3));
        let keys = page.kvs.iter().map(|kv| kv.key.clone());
        assert!(keys.eq(expected.into_iter().take(3).map(key)), "{range:?}");
    }
}

#[test]
fn counts_and_pages_of_a_large_index_are_right_at_every_revision() {
    let (mut machine, mut store, mut lives) = (Machine::new(), Store::default(), vec![0..0; KEYS]);
    for first in (0..KEYS).step_by(BATCH) {
        let numbers = (first..first + BATCH).map(|place| place * STRIDE % KEYS);
        let put = |number| TxnOp::Put(Put { key: key(number), ..Put::default() });
        let txn = Txn { success: numbers.clone().map(put).collect(), ..Txn::default() };
        store.apply(&mut machine, &Command::Txn(txn)).outcome.unwrap();
        numbers.for_each(|number| lives[number] = machine.revision()..i64::MAX);
        check(&machine, &store, &lives);
    }
    for (first, end) in [(7, 8), (900, 1_600), (3_000, 12_000), (20, 40), (2, KEYS - 1)] {
        let delete = DeleteRange { key: key(first), range_end: key(end), prev_kv: false };
        store.apply(&mut machine, &Command::DeleteRange(delete)).outcome.unwrap();
        lives[first..end].iter_mut().for_each(|life| life.end = life.end.min(machine.revision()));
        check(&machine, &store, &lives);
    }
    // A compaction keeps the deletions of its own revision, so this put comes after them.
    store.apply(&mut machine, &Command::Put(Put { key: "other".into(), ..Put::default() }));
    let compact = Command::Compact(Compact { revision: machine.revision() });
    store.apply(&mut machine, &compact).outcome.unwrap();
    let mut steps = 0;
    while machine.compaction_pending() {
        store.keep(&machine.compact_step(1_000, None));
        steps += 1;
    }
    assert!(steps >= KEYS / 1_000, "{steps} steps");
    assert_eq!((machine.key_count(), store.rows().count()), (4, 4));
    check(&machine, &store, &lives);
}
