//! Tests restoring a machine from valid and from inconsistent data.

use std::sync::Arc;

use bytes::Bytes;
use detcd_machine::{KeyValue, Machine, MetaKey, RestoreError, Restorer, Revision, Row};

fn at(main: i64) -> Revision {
    Revision { main, sub: 0 }
}

fn number(value: i64) -> Bytes {
    Bytes::copy_from_slice(&value.to_le_bytes())
}

fn value(mod_revision: i64, create_revision: i64, version: i64) -> Row {
    Row::Value(Arc::new(KeyValue {
        key: "k".into(),
        value: "v".into(),
        create_revision,
        mod_revision,
        version,
        lease: 0,
    }))
}

fn tombstone() -> Row {
    Row::Tombstone { key: "k".into() }
}

/// Restores a store at revision 9 with these rows.
fn restore(rows: &[(Revision, Row)]) -> Result<Machine, RestoreError> {
    let mut restorer = Restorer::new([(MetaKey::Revision, number(9))])?;
    for (revision, row) in rows {
        restorer.row(*revision, row.into())?;
    }
    restorer.finish()
}

#[test]
fn restoring_without_data_gives_an_empty_store() {
    let machine = Restorer::new([]).unwrap().finish().unwrap();
    assert_eq!((machine.revision(), machine.compact_revision()), (1, -1));
    assert_eq!(machine.digest(), Machine::new().digest());
}

#[test]
fn a_partly_compacted_history_is_accepted() {
    assert!(restore(&[(at(4), value(4, 2, 3)), (at(5), value(5, 2, 4))]).is_ok());
    assert!(restore(&[(at(4), tombstone()), (at(5), value(5, 5, 1))]).is_ok());
    assert!(restore(&[(at(4), value(4, 2, 3)), (at(5), tombstone())]).is_ok());
}

#[test]
fn rows_that_do_not_continue_a_history_are_refused() {
    let broken: &[&[(Revision, Row)]] = &[
        &[(at(4), value(3, 2, 2))],
        &[(at(4), value(4, 3, 1))],
        &[(at(4), value(4, 5, 2))],
        &[(at(4), value(4, 4, 0))],
        &[(at(4), value(4, 2, i64::MAX))],
        &[(at(4), value(4, 4, 1)), (at(5), value(5, 4, 3))],
        &[(at(4), value(4, 4, 1)), (at(5), value(5, 5, 1))],
        &[(at(4), tombstone()), (at(5), tombstone())],
        &[(at(4), tombstone()), (at(5), value(5, 2, 3))],
        &[(at(4), Row::Tombstone { key: Bytes::new() })],
    ];
    for rows in broken {
        let result = restore(rows).map(|machine| machine.revision());
        assert!(matches!(result, Err(RestoreError::History { .. })), "{rows:?}: {result:?}");
    }
}

#[test]
fn rows_out_of_order_or_ahead_of_the_revision_are_refused() {
    let error = |rows: &[(Revision, Row)]| restore(rows).map(|machine| machine.revision());
    let twice = [(at(4), value(4, 4, 1)), (at(4), value(4, 4, 2))];
    assert_eq!(error(&twice), Err(RestoreError::Order { previous: at(4), row: at(4) }));
    let early = [(at(1), value(1, 1, 1))];
    assert!(matches!(error(&early), Err(RestoreError::Order { .. })));
    let ahead = [(at(10), value(10, 10, 1))];
    assert_eq!(error(&ahead), Err(RestoreError::Ahead { row: at(10), revision: 9 }));
}

#[test]
fn metadata_that_contradicts_itself_is_refused() {
    let broken: &[&[(MetaKey, Bytes)]] = &[
        &[(MetaKey::Revision, number(0))],
        &[(MetaKey::Revision, number(i64::MAX))],
        &[(MetaKey::Revision, number(5)), (MetaKey::Compacted, number(6))],
        &[(MetaKey::Compacted, number(-2))],
        &[(MetaKey::Revision, number(5)), (MetaKey::CompactionDone, number(3))],
    ];
    for meta in broken {
        let result = Restorer::new(meta.iter().cloned()).map(|_| ());
        assert!(matches!(result, Err(RestoreError::Number { .. })), "{meta:?}: {result:?}");
    }
    let cut = Restorer::new([(MetaKey::Digest, Bytes::from_static(b"short"))]).map(|_| ());
    assert!(matches!(cut, Err(RestoreError::Meta { key: MetaKey::Digest, .. })), "{cut:?}");
}

#[test]
fn key_with_an_unknown_lease_is_refused() {
    let row = Row::Value(Arc::new(KeyValue {
        key: "k".into(),
        create_revision: 4,
        mod_revision: 4,
        version: 1,
        lease: 7,
        ..KeyValue::default()
    }));
    let result = restore(&[(at(4), row.clone())]).map(|machine| machine.revision());
    assert_eq!(result, Err(RestoreError::Lease { key: "k".into(), lease: 7 }));
    assert!(restore(&[(at(4), row), (at(5), tombstone())]).is_ok(), "a deleted key needs no lease");
    let cut = Restorer::new([(MetaKey::Lease(7), Bytes::from_static(b"short"))]).map(|_| ());
    assert!(matches!(cut, Err(RestoreError::Meta { key: MetaKey::Lease(7), .. })), "{cut:?}");
}
