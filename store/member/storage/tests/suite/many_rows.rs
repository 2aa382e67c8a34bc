//! Builds a database of several chunks, and removes rows from its large transactions.

use std::sync::Arc;

use detcd_machine::{Change, KeyValue, Revision, Row};
use detcd_storage::{LastApplied, StateBuilder};
use detcd_testing::disk::TestDisk;

use super::model::Model;
use super::world::{IDENTITY, open};

#[tokio::test]
async fn sparse_and_dense_removals_leave_exactly_the_other_rows() {
    let revisions = || (0..4_000).map(|n| Revision { main: 2 + n / 40, sub: n % 40 });
    let (disk, mut model) = (TestDisk::new(), Model::default());
    let mut builder = StateBuilder::new(&disk, IDENTITY).unwrap();
    for revision in revisions() {
        let row = Row::Value(Arc::new(KeyValue::copy_of(&revision.to_bytes(), &[7; 600])));
        builder.row(revision, (&row).into()).unwrap();
        model.rows.insert(revision, row);
    }
    builder.finish(&LastApplied::default()).unwrap();

    let member = open(&disk).await.unwrap();
    // Later rounds also name rows that are already gone.
    for distance in [201, 41, 9, 8, 2, 1] {
        let removals = revisions().step_by(distance).map(|revision| {
            model.rows.remove(&revision);
            Change::Remove { revision }
        });
        member.storage.stage(LastApplied::default(), removals.collect());
        member.storage.flush().await.unwrap();
        assert!(Model::of(&member.storage).await == model, "distance {distance}");
    }
}
