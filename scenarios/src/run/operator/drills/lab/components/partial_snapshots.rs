//! A snapshot omits the rows that its receiver has, but only if they equal the sender's rows.

use detcd_node::config::Sizes;
use detcd_node::storage::Error;

use super::database_model::{Content, put};
use super::lives::{in_time, local, verify, working};
use super::specimen::{Specimen, bare};
use super::transfers;
use crate::run::operator::drills::lab::{Experiment, Lab, settings};
use crate::run::operator::mistakes::Checked;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "partial snapshots",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(in_time(run(lab))),
};

const ROWS: usize = 40;
const ROW_BYTES: usize = 5_000;

async fn run(mut lab: Lab) -> Checked {
    lab.members.cluster.kill(1);
    let sizes = Sizes { unsynced_bytes: *lab.dice.pick(&[1, 10_000, 1 << 20]), ..bare() };
    let mut it = Specimen::new(sizes, &lab.dice).await?;
    it.commit_rows(ROWS as u64, ROW_BYTES).await?;
    let ahead = it.ahead();
    expect_rows(&mut it, "a lagging member", ahead, 1).await?;

    // The sender's state moves on between the attempts.
    let mut ahead = it.model.clone();
    for sub in 0..ROWS as u64 {
        ahead.apply(&[put(ahead.next_revision(sub), ROW_BYTES, &mut it.dice)]);
    }
    ahead.advance();
    for _ in 0..3 {
        working("a snapshot", transfer(&it, &ahead, ROWS / 4).await)?;
        ahead.rows.pop_first();
        ahead.advance();
    }
    expect_rows(&mut it, "an interrupted transfer", ahead, ROWS / 2).await?;

    for is_missing in [true, false] {
        let mut ahead = it.model.clone();
        let row = *it.dice.pick(&Vec::from_iter(ahead.rows.keys().copied()));
        match is_missing {
            true => it.stage_removals(&[row]),
            false => ahead.apply(&[put(row, 7, &mut it.dice)]),
        }
        it.commit().await?;
        ahead.advance();
        let result = transfer(&it, &ahead, usize::MAX).await;
        verify(matches!(result, Err(Error::Snapshot(_))), || {
            format!("a snapshot that builds on other rows gives {result:?}")
        })?;
        expect_rows(&mut it, "a member with other rows", ahead, 3 * ROWS).await?;
    }
    let it = it.reopen(sizes).await?;
    it.check_settled("a restart").await?;
    it.storage.stop().await;
    Ok(())
}

async fn expect_rows(it: &mut Specimen, case: &str, ahead: Content, rows_max: usize) -> Checked {
    let rows = working(case, transfer(it, &ahead, usize::MAX).await)?;
    verify(rows <= rows_max, || format!("the snapshot for {case} has the size of {rows} rows"))?;
    it.model = ahead;
    it.check_settled(case).await
}

/// Installs a snapshot, or breaks off after the size of `rows_max` rows. Returns the sent size in rows.
async fn transfer(it: &Specimen, content: &Content, rows_max: usize) -> Result<usize, Error> {
    let leader = transfers::build(content).await?.storage;
    let (mut reader, mut writer) = (leader.snapshot().await?, it.storage.install().await?);
    leader.stop().await;
    reader.build_on(it.storage.snapshot_base());
    let mut bytes = 0;
    while let Some(chunk) = reader.next_chunk(ROW_BYTES).await? {
        bytes += chunk.len();
        writer.write(chunk).await?;
        if bytes / ROW_BYTES >= rows_max {
            return Ok(rows_max);
        }
    }
    writer.finish().await.map(|_| bytes / ROW_BYTES)
}
