//! Compares the events that the index finds with those of a scan of all rows.

use detcd_machine::{Command, Compact, DeleteRange, Event, Machine, Put, Txn, TxnOp};
use detcd_state::StateHistory;
use detcd_watch::{Batch, History, KeyRange};
use proptest::collection::{btree_set, vec};
use proptest::prelude::*;

use crate::member::Member;

const KEYS: std::ops::Range<u8> = 1..40;

fn range() -> impl Strategy<Value = (Vec<u8>, Vec<u8>)> {
    let end = |key: u8, width| if width == 0 { Vec::new() } else { vec![key + width] };
    (KEYS, 0..30u8).prop_map(move |(key, width)| (vec![key], end(key, width)))
}

fn write() -> impl Strategy<Value = Command> {
    let put = |key| TxnOp::Put(Put { key: vec![key].into(), ..Put::default() });
    let puts = btree_set(KEYS, 1..8).prop_map(move |keys| {
        Command::Txn(Txn { success: keys.into_iter().map(put).collect(), ..Txn::default() })
    });
    let delete = range().prop_map(|(key, end)| {
        Command::DeleteRange(DeleteRange {
            key: key.into(),
            range_end: end.into(),
            ..DeleteRange::default()
        })
    });
    prop_oneof![4 => puts, 1 => delete]
}

fn inside(batch: &Batch, ranges: &[KeyRange]) -> Vec<Event> {
    let events = batch.revisions.iter().flat_map(|(_, events)| events);
    events.filter(|it| ranges.iter().any(|range| range.contains(&it.kv.key))).cloned().collect()
}

async fn member_after(writes: Vec<Command>) -> Member {
    let (member, stored) = (Member::new().await, writes.len() / 2);
    member.put("\u{1}").await;
    for (position, write) in writes.into_iter().enumerate() {
        member.apply(write).await;
        if position == stored {
            member.state.storage().flush().await.unwrap();
        }
    }
    member
}

proptest! {
    #[test]
    fn the_index_finds_the_same_events_as_a_scan(
        writes in vec(write(), 0..30),
        ranges in vec(range(), 1..5),
        (compacted, rows_max, bytes_max) in (0..5i64, 1..9usize, 1..2_000usize),
    ) {
        let ranges = Vec::from_iter(ranges.iter().map(|(key, end)| KeyRange::from_wire(key, end).unwrap()));
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let member = member_after(writes).await;
            let to = member.state.with_machine(Machine::revision);
            let revision = (1 + compacted).min(to);
            member.apply(Command::Compact(Compact { revision })).await;
            member.finish_compaction().await;
            let history = StateHistory::new(member.state.clone());
            for from in revision..=to {
                let found = history.events_in(&ranges, from, to, rows_max, bytes_max).await.unwrap();
                let Some((count, batch)) = found else { continue };
                assert!(count > 0 && (from..=to).contains(&batch.through));
                let scanned = history.events(from, batch.through, usize::MAX, usize::MAX).await.unwrap();
                assert_eq!(inside(&batch, &ranges[..count]), inside(&scanned, &ranges[..count]));
            }
        });
    }
}

#[tokio::test]
async fn one_read_covers_any_number_of_revisions_of_other_keys() {
    let member = Member::new().await;
    for key in [["watched"; 1].as_slice(), &["other"; 500], &["watched"]].concat() {
        member.put(key).await;
    }
    let (history, ranges) =
        (StateHistory::new(member.state.clone()), [KeyRange::Key("watched".into())]);
    let (_, batch) = history.events_in(&ranges, 1, 503, 2, 1 << 10).await.unwrap().unwrap();
    assert_eq!(Vec::from_iter(batch.revisions.iter().map(|(revision, _)| *revision)), [2, 503]);
    assert_eq!(batch.through, 503);
}
