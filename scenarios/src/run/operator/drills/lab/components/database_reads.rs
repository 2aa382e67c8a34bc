//! Reads rows that are staged, cached, stored or missing. Each answer matches the model, and few reads reach the disk.

use std::collections::BTreeSet;

use detcd_machine::{Change, Revision, Row};
use detcd_node::config::Sizes;
use detcd_node::storage::Error;
use futures_util::future::join;
use sim::disk::Call;

use super::database_model::bytes_of;
use super::lives::{in_time, local, verify, working};
use super::specimen::{CHUNK_ROWS, LAST_REVISION, Specimen, Stored, bare, snapshot_of};
use crate::dice::Dice;
use crate::run::operator::drills::lab::{Experiment, Lab, settings};
use crate::run::operator::mistakes::Checked;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "reads of rows",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(in_time(run(lab))),
};

/// With rows of this size, a row's own bytes outweigh its bookkeeping.
const ROW_BYTES: usize = 3_000;
const CACHED_ROWS: usize = 6;

async fn run(lab: Lab) -> Checked {
    lab.members.cluster.kill(1);
    random_reads(&lab.dice).await?;
    cache(&lab.dice).await?;
    reads_during_changes(&lab.dice).await?;
    sparse_rows(&lab.dice).await
}

fn cached() -> Sizes {
    Sizes { row_cache_bytes: CACHED_ROWS * ROW_BYTES + ROW_BYTES * 9 / 10, ..bare() }
}

async fn random_reads(dice: &Dice) -> Checked {
    let mut it = Specimen::new(cached(), dice).await?;
    it.commit_rows(3, 10).await?;
    let mut seen = Vec::new();
    for round in 0..12 {
        let mut changes = it.model.draw_entry(&mut it.dice);
        let revision = it.model.next_revision(20);
        changes.push(Change::Put { revision, row: Row::Tombstone { key: "k".into() } });
        if round % 4 == 3 {
            changes.extend(it.model.draw_removals(&mut it.dice));
        }
        it.stage(changes);
        it.stage_rows(3, 10);
        if round % 2 == 0 {
            it.commit().await?;
        }
        seen.extend(it.model.rows.keys());
        let is_value = |at: &Revision| matches!(it.model.rows.get(at), Some(Row::Value(_)));
        let (values, mut others): (Vec<_>, Vec<_>) = seen.iter().copied().partition(is_value);
        others.extend([
            Revision { main: -1, sub: 0 },
            Revision { main: 1, sub: -1 },
            LAST_REVISION,
        ]);
        let values: BTreeSet<_> = values.into_iter().collect();
        for count in [0, 1, CHUNK_ROWS, CHUNK_ROWS + 1, 40] {
            let mut wanted = it.dice.shuffled(values.iter().copied().collect());
            wanted.truncate(count);
            check_lists(&it, &wanted).await?;
            wanted.insert(it.dice.index(wanted.len() + 1), *it.dice.pick(&others));
            check_lists(&it, &wanted).await?;
            check_scan(&mut it, &others).await?;
        }
    }
    let result = it.storage.fetch_all(vec![LAST_REVISION]).await;
    verify(matches!(result, Err(Error::Damaged { .. })) && it.has_failed(), || {
        format!("a missing row that must exist gives {result:?}")
    })
}

/// A list of values is complete, or there is none.
async fn check_lists(it: &Specimen, wanted: &[Revision]) -> Checked {
    let (storage, rows) = (&it.storage, &it.model.rows);
    let value = |at| rows.get(at).filter(|row| matches!(row, Row::Value(_))).cloned();
    let due: Option<Vec<Row>> = wanted.iter().map(value).collect();
    let packed = working("a read", storage.packed_values::<Stored>(wanted.to_vec()).await)?;
    let is_right = match (&packed, &due) {
        (Some(packed), Some(due)) => {
            let is_packed = |(at, row): (usize, &Row)| {
                packed.row(at) == row.encode() && packed.row_len(at) == row.encode().len()
            };
            packed.rows() == due.len() && due.iter().enumerate().all(is_packed)
        }
        _ => packed.is_none() && due.is_none(),
    };
    verify(is_right, || format!("the packed values of {wanted:?} are wrong"))?;
    let values = working("a read", storage.values(wanted.to_vec()).await)?;
    let values = values.map(|values| values.into_iter().map(Row::Value).collect::<Vec<_>>());
    verify(values == due, || format!("the values of {wanted:?} are wrong"))?;
    if due.is_some() {
        let found = working("a read", storage.fetch_all(wanted.to_vec()).await)?;
        let is_right = wanted.iter().all(|at| found.get(at) == rows.get(at));
        verify(is_right, || format!("the rows of {wanted:?} are wrong"))?;
    }
    wanted.iter().try_for_each(|at| {
        let row = working("a read", storage.read(*at))?;
        verify(row.as_ref() == rows.get(at), || format!("the row {at:?} is read wrongly"))
    })
}

/// The ends may be negative or reversed. A scan gives the first rows, and ends near one of its limits.
async fn check_scan(it: &mut Specimen, ends: &[Revision]) -> Checked {
    const BOOKKEEPING_MAX: usize = 200;
    let (from, to) = (*it.dice.pick(ends), *it.dice.pick(ends));
    let (rows_max, bytes_max) = (1 + it.dice.index(30), 1 + it.dice.index(4_000));
    let found = working("a scan", it.storage.scan(from, to, rows_max, bytes_max).await)?;
    let due: Vec<_> =
        it.model.rows.clone().into_iter().filter(|it| (from..to).contains(&it.0)).collect();
    let before_last: usize = found.iter().rev().skip(1).map(|(_, row)| bytes_of(row)).sum();
    let most: usize = found.iter().map(|(_, row)| bytes_of(row) + BOOKKEEPING_MAX).sum();
    let is_within = found.len() <= rows_max && before_last < bytes_max;
    let is_full = found.len() == due.len().min(rows_max) || most >= bytes_max;
    verify(due.starts_with(&found) && is_within && is_full, || {
        let limits = format!("{rows_max} rows and {bytes_max} bytes");
        format!("a scan of {from:?}..{to:?} within {limits} gives {} rows", found.len())
    })
}

fn expect_cached(it: &Specimen, case: &str, rows: &[Revision], due: usize) -> Checked {
    let count = rows.iter().filter(|at| it.storage.cached(**at).is_some()).count();
    verify(count == due, || format!("the cache has {count} {case} instead of {due}"))
}

/// The cache holds the rows of small reads up to its size, and prefers rows that are in use.
async fn cache(dice: &Dice) -> Checked {
    let mut it = Specimen::new(cached(), dice).await?;
    let rows = it.commit_rows(20, ROW_BYTES).await?;
    expect_cached(&it, "new rows", &rows, 0)?;
    let storage = it.storage.clone();
    let read = |rows: &[Revision]| {
        working("a read", rows.iter().try_for_each(|at| storage.read(*at).map(drop)))
    };
    read(&rows)?;
    expect_cached(&it, "read rows", &rows, CACHED_ROWS)?;
    let huge = it.commit_rows(1, 10 * ROW_BYTES).await?;
    read(&huge)?;
    expect_cached(&it, "oversized rows", &huge, 0)?;
    expect_cached(&it, "rows beside an oversized one", &rows, CACHED_ROWS)?;
    it.stage_removals(&rows[14..]);
    let newer = it.commit_rows(CACHED_ROWS as u64, ROW_BYTES).await?;
    read(&newer)?;
    expect_cached(&it, "rows in place of removed ones", &newer, CACHED_ROWS)?;

    let it = it.reopen(cached()).await?;
    let (small, large) = (&rows[..CHUNK_ROWS / 2], &rows[3..=3 + CHUNK_ROWS / 2]);
    for (case, wanted, due) in
        [("rows of a large read", large, 0), ("read rows", small, small.len())]
    {
        working("a read", it.storage.fetch(wanted.to_vec()).await)?;
        expect_cached(&it, case, wanted, due)?;
    }
    for other in &rows[2..14] {
        working("a read", it.storage.fetch(vec![*other]).await)?;
        expect_cached(&it, "rows in use", &rows[..1], 1)?;
    }
    expect_cached(&it, "unused rows", &rows[1..2], 0)?;
    it.tap.rewind(None);
    check_lists(&it, &rows[..1]).await?;
    verify(it.tap.count() == 0, || "a cached row is read from the disk".to_owned())?;
    it.storage.stop().await;
    Ok(())
}

/// A read that overlaps a removal or a snapshot leaves no old row in the cache.
async fn reads_during_changes(dice: &Dice) -> Checked {
    let mut it = Specimen::new(bare(), dice).await?;
    let rows = it.commit_rows(12, 10).await?;
    let mut it = it.reopen(cached()).await?;
    let storage = it.storage.clone();
    for row in &rows[..8] {
        let mut reading = local(storage.fetch(vec![*row]));
        let early = futures_util::poll!(&mut reading);
        it.stage_removals(&[*row]);
        if early.is_pending() {
            working("a read", reading.await)?;
        }
        it.commit().await?;
        expect_cached(&it, "removed rows", &[*row], 0)?;
    }
    let mut ahead = it.ahead();
    ahead.rows.retain(|at, _| !rows.contains(at));
    let writer = working("a snapshot", it.receive(&snapshot_of(&ahead).await?, usize::MAX).await)?;
    let (read, installed) = join(storage.fetch(rows[8..10].to_vec()), writer.finish()).await;
    working("a read during an installation", read.and(installed))?;
    expect_cached(&it, "replaced rows", &rows, 0)?;
    storage.stop().await;
    Ok(())
}

/// Reading or removing the ends of a large transaction does not read the rows in between. Neither does a short scan.
async fn sparse_rows(dice: &Dice) -> Checked {
    const ROWS: u64 = 300;
    let mut it = Specimen::new(bare(), dice).await?;
    let before = it.stage_rows(1, ROW_BYTES);
    let rows = it.stage_rows(ROWS, ROW_BYTES);
    let after = it.commit_rows(1, ROW_BYTES).await?;
    let storage = it.storage.clone();
    let expect_few = |it: &Specimen, case: &str| {
        let bytes: usize = it.tap.made(Call::Read).iter().map(|made| made.bytes).sum();
        it.tap.rewind(None);
        verify(bytes < ROWS as usize * ROW_BYTES / 10, || format!("{case} reads {bytes} bytes"))
    };
    it.tap.rewind(None);
    working("a scan", storage.scan(before[0], LAST_REVISION, 2, usize::MAX).await)?;
    expect_few(&it, "a short scan")?;
    for pair in [[before[0], after[0]], [rows[0], rows[rows.len() - 1]]] {
        working("a read", storage.fetch_all(pair.to_vec()).await)?;
        expect_few(&it, "a read of two rows")?;
        it.stage_removals(&pair);
        it.commit().await?;
        expect_few(&it, "a removal of two rows")?;
    }
    storage.stop().await;
    Ok(())
}
