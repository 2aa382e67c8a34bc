//! Tests how many keys a range request visits.

use bytes::Bytes;
use detcd_machine::{Chunk, Command, DeleteRange, Machine, Put, Range, RangeReader, SortOrder};
use proptest::prelude::*;

use crate::support::Store;

const KEYS: usize = 3000;

fn key(number: usize) -> Bytes {
    format!("k{number:06}").into()
}

fn all() -> Range {
    Range { key: "k".into(), range_end: "l".into(), ..Range::default() }
}

/// A store in which all keys but the last are deleted.
fn graveyard() -> (Machine, Store) {
    let (mut machine, mut store) = (Machine::new(), Store::default());
    for number in 0..KEYS {
        let put = Put { key: key(number), ..Put::default() };
        store.apply(&mut machine, &Command::Put(put)).outcome.expect("a put");
    }
    let delete = DeleteRange { key: key(0), range_end: key(KEYS - 1), prev_kv: false };
    store.apply(&mut machine, &Command::DeleteRange(delete)).outcome.expect("a deletion");
    assert_eq!(machine.key_count(), KEYS);
    (machine, store)
}

/// Reads a range in steps that may visit only one key each, and returns the chunks of all steps.
fn chunks(machine: &Machine, store: &Store, range: &Range) -> Vec<Chunk> {
    let mut reader = RangeReader::new(machine, range).expect("a readable range");
    let mut chunks = Vec::new();
    loop {
        let chunk = reader.next(machine, 1).expect("a visible revision");
        if let Chunk::Rows(revisions) = &chunk {
            reader.accept(revisions.iter().map(|at| store.value(*at)).collect());
        }
        chunks.push(chunk);
        if chunks.last() == Some(&Chunk::Done) {
            return chunks;
        }
    }
}

#[test]
fn a_range_at_the_current_revision_skips_deleted_keys() {
    let (machine, store) = graveyard();
    let chunks = chunks(&machine, &store, &all());
    assert!(matches!(chunks[..], [Chunk::Rows(_), Chunk::Done]), "{chunks:?}");
}

#[test]
fn counting_at_the_current_or_a_recent_revision_scans_no_keys() {
    let (machine, store) = graveyard();
    let oldest = machine.revision() - 1;
    for (revision, count) in [(0, 1), (oldest, KEYS), (oldest - 1, KEYS - 1)] {
        let range = Range { revision, count_only: true, ..all() };
        assert_eq!(chunks(&machine, &store, &range), [Chunk::Done]);
        let outcome = store.read(&machine, &range, 1).expect("a readable range");
        assert_eq!(outcome.count, i64::try_from(count).expect("a count fits in i64"));
    }
}

#[test]
fn a_limited_range_visits_only_limit_plus_one_keys() {
    let (machine, store) = graveyard();
    let revision = machine.revision() - 1;
    let range = Range { revision, limit: 5, ..all() };
    let chunks = chunks(&machine, &store, &range);
    // Five steps return one key each. A sixth step finds the next key, which is needed to set `more`.
    assert_eq!(chunks.len(), 5 + 1);
    let outcome = store.read(&machine, &range, 1).expect("a readable range");
    assert_eq!((outcome.kvs.len(), outcome.more), (5, true));
}

/// The request for the page after the key `last`.
fn next_page(page: &Range, last: &Bytes) -> Range {
    match page.sort_order {
        SortOrder::Descend => Range { range_end: last.clone(), ..page.clone() },
        _ => Range { key: [last.as_ref(), b"\0"].concat().into(), ..page.clone() },
    }
}

#[test]
fn only_the_first_page_at_an_old_revision_counts_the_keys() {
    let (machine, store) = graveyard();
    // A restored index knows no recent changes, so it cannot compute the count.
    let (revision, machine) = (machine.revision() - 1, store.restore());
    for (sort_order, lasts) in
        [(SortOrder::Ascend, [4, 9]), (SortOrder::Descend, [KEYS - 5, KEYS - 10])]
    {
        let mut page = Range { revision, limit: 5, sort_order, ..all() };
        assert!(chunks(&machine, &store, &page).len() >= KEYS);
        for last in lasts {
            page = next_page(&page, &key(last));
            for attempt in 1..=2 {
                assert_eq!(chunks(&machine, &store, &page).len(), 5 + 1, "attempt {attempt}");
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// The lists share their keys and limits, so one list often meets the counts of another.
    #[test]
    fn pages_of_concurrent_lists_have_exact_counts(
        writes in prop::collection::vec((0..24_usize, prop::bool::weighted(0.7)), 40..80),
        lists in prop::collection::vec((0..3_i64, 1..4_i64, 0..30_i64, any::<bool>()), 1..8),
    ) {
        let (mut machine, mut store) = (Machine::new(), Store::default());
        for (number, is_put) in writes {
            let command = match is_put {
                true => Command::Put(Put { key: key(number), ..Put::default() }),
                false => Command::DeleteRange(DeleteRange { key: key(number), ..Default::default() }),
            };
            store.apply(&mut machine, &command).outcome.expect("a write");
        }
        let machine = store.restore();
        let mut pages = Vec::from_iter(lists.into_iter().map(|(age, limit, min, descends)| Range {
            revision: machine.revision() - 1 - age,
            limit,
            min_mod_revision: min,
            sort_order: if descends { SortOrder::Descend } else { SortOrder::None },
            ..all()
        }));
        while !pages.is_empty() {
            let page = pages.remove(0);
            let whole = store.read(&machine, &Range { limit: 0, ..page.clone() }, 7).unwrap();
            let read = store.read(&machine, &page, 7).unwrap();
            prop_assert_eq!(read.count, whole.count);
            prop_assert_eq!(read.more, whole.kvs.len() > read.kvs.len());
            pages.extend(read.kvs.last().map(|last| next_page(&page, &last.key)));
        }
    }
}
