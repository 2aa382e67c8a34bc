//! Lets snapshots and defragmentations overlap, repeat and break off.
//! The database ends without unused files, and with the right state.

use std::time::Duration;

use detcd_machine::{MetaKey, Revision, Row};
use detcd_node::config::Sizes;
use detcd_node::storage::{Error, Replay, STATE_FILE, SnapshotError};
use futures_util::future::try_join_all;
use sim::disk::{Call, Stall};

use super::database_model::bytes_of;
use super::lives::{in_time, local, verify, working};
use super::specimen::{CHUNK_ROWS, Specimen, bare, is_waiting, snapshot_of};
use super::transfers::start_defragmentation;
use crate::dice::Dice;
use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::mistakes::Checked;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "overlapping copies",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(in_time(run(lab))),
};

/// A defragmentation of the prepared rows then takes at least 200 ms.
const SLOW_SYNC: Duration = Duration::from_millis(20);

async fn run(lab: Lab) -> Checked {
    lab.members.cluster.kill(1);
    let mut it = Specimen::new(Sizes { unsynced_bytes: 100, ..bare() }, &lab.dice).await?;
    it.fragment(60).await?;
    slow_down(&it, SLOW_SYNC);
    repeated_copies(&mut it).await?;
    snapshots_during_copies(&mut it).await?;
    slow_down(&it, Duration::ZERO);
    unfinished_snapshots(&mut it).await?;
    old_snapshots(it).await?;
    chunks(&lab.dice).await?;
    syncs(&lab.dice).await
}

fn slow_down(it: &Specimen, sync: Duration) {
    it.tap.disk.set_faults(|faults| faults.sync_stalls = Stall::new(sync, "state"));
}

/// Calls that wait together share a copy, but not one that began before them. A cancelled call harms no later one.
async fn repeated_copies(it: &mut Specimen) -> Checked {
    it.tap.rewind(None);
    let first = start_defragmentation(it.storage.clone());
    wait(it.dice.between(50..=150)).await;
    let rows: Vec<_> = it.model.rows.keys().copied().collect();
    it.stage_removals(&[rows[0], rows[CHUNK_ROWS - 1], rows[CHUNK_ROWS], rows[rows.len() - 1]]);
    it.commit_rows(10, 30).await?;
    let later = (0..3).map(|_| start_defragmentation(it.storage.clone()));
    try_join_all(later.chain([first])).await?;
    let copies = it.tap.made(Call::Rename).len();
    verify(copies == 2, || format!("one call and three later ones make {copies} copies"))?;
    it.check_settled("defragmentations").await?;

    it.fragment(60).await?;
    slow_down(it, 10 * SLOW_SYNC);
    let is_cancelled = is_waiting(local(it.storage.defragment())).await;
    verify(is_cancelled, || "a defragmentation does not wait for its syncs".to_owned())?;
    slow_down(it, SLOW_SYNC);
    working("a defragmentation", it.storage.defragment().await)?;
    it.check_settled("a cancelled defragmentation").await
}

/// Neither removes the file of the other, whichever begins or ends first.
async fn snapshots_during_copies(it: &mut Specimen) -> Checked {
    for (copy_begins, copy_ends) in [(true, true), (false, true), (false, false)] {
        it.fragment(60).await?;
        let ahead = it.ahead();
        let stream = snapshot_of(&ahead).await?;
        let early = copy_begins.then(|| start_defragmentation(it.storage.clone()));
        wait(50).await;
        let mut writer = working("a snapshot", it.receive(&stream, usize::MAX).await)?;
        working("a snapshot", writer.complete().await)?;
        let copying = early.unwrap_or_else(|| start_defragmentation(it.storage.clone()));
        if copy_ends {
            copying.await?;
            working("an installation", writer.finish().await)?;
        } else {
            wait(it.dice.between(10..=150)).await;
            working("an installation", writer.finish().await)?;
            copying.await?;
        }
        it.model = ahead;
        it.check_settled("a snapshot during a defragmentation").await?;
    }
    Ok(())
}

/// A refused or discarded snapshot changes nothing, and leaves no file.
async fn unfinished_snapshots(it: &mut Specimen) -> Checked {
    let stream = snapshot_of(&it.ahead()).await?;
    let torn = stream.slice(..it.dice.index(stream.len()));
    let mut writer = working("a snapshot", it.receive(&torn, usize::MAX).await)?;
    let results = (writer.complete().await, writer.finish().await);
    verify(matches!(results, (Err(Error::Snapshot(_)), Err(Error::Interrupted))), || {
        format!("a torn snapshot gives {results:?}")
    })?;
    working("a defragmentation", it.storage.defragment().await)?;
    it.check_settled("a torn snapshot").await?;

    // The receiver must not collect a frame of 2 GiB before it refuses the frame.
    let huge = [&[0][..], &(1_u32 << 30).to_le_bytes(), &(1_u32 << 30).to_le_bytes()].concat();
    for start in [huge, b"some other file".to_vec()] {
        let refusal = it.receive(&start.into(), usize::MAX).await.err();
        verify(matches!(refusal, Some(Error::Snapshot(_))), || {
            format!("the start of an impossible snapshot gives {refusal:?}")
        })?;
    }
    let writer = working("a snapshot", it.receive(&stream, usize::MAX).await)?;
    working("discarding a snapshot", writer.abort().await)?;
    it.check_settled("a discarded snapshot").await
}

/// A snapshot may repeat the last entry, but must not be older, whether that entry is staged, installed or recovered.
async fn old_snapshots(mut it: Specimen) -> Checked {
    for case in ["a staged entry", "a snapshot", "a restart"] {
        let old = snapshot_of(&it.model).await?;
        if case == "a snapshot" {
            it.model = it.ahead();
            install(&it).await?;
        } else {
            it.stage_rows(1, 10);
        }
        if case == "a restart" {
            it = it.reopen(bare()).await?;
        }
        let result = working("a snapshot", it.receive(&old, usize::MAX).await)?.finish().await;
        verify(matches!(result, Err(Error::Snapshot(SnapshotError::Behind { .. }))), || {
            format!("after {case}, an older snapshot gives {result:?}")
        })?;
        install(&it).await?;
        it.check_settled(case).await?;
    }
    it.storage.stop().await;
    Ok(())
}

/// Installs the state of the model. The replaced file needs no further write.
async fn install(it: &Specimen) -> Checked {
    let stream = snapshot_of(&it.model).await?;
    let writer = working("a snapshot", it.receive(&stream, stream.len() / 3).await)?;
    it.tap.rewind(None);
    working("an installation", writer.finish().await)?;
    let writes = it.tap.made(Call::Write);
    let count = writes.iter().filter(|made| made.file == STATE_FILE).count();
    verify(count == 0, || format!("an installation writes {count} times to finished files"))
}

/// The rows and the bytes before the last row in each chunk of a replay.
#[derive(Default)]
struct Chunks(Vec<(usize, usize)>);

impl Replay for Chunks {
    type Rows = Vec<(Revision, Row)>;

    fn meta(&mut self, _: MetaKey, _: bytes::Bytes) -> Result<(), String> {
        Ok(())
    }

    fn rows(&mut self, rows: Self::Rows) -> Result<(), String> {
        self.0.push((rows.len(), rows.iter().rev().skip(1).map(|(_, row)| bytes_of(row)).sum()));
        Ok(())
    }
}

/// The chunks of a replay and of a snapshot keep their limits, and use them.
async fn chunks(dice: &Dice) -> Checked {
    const CHUNK_BYTES: usize = 2_000;
    let mut it = Specimen::new(Sizes { chunk_bytes: CHUNK_BYTES, ..bare() }, dice).await?;
    it.stage_rows(12, 10);
    it.commit_rows(12, 1_200).await?;
    let Chunks(found) = working("a replay", it.storage.replay(Chunks::default()).await)?;
    let is_within = found.iter().all(|(rows, bytes)| *rows <= CHUNK_ROWS && *bytes < CHUNK_BYTES);
    verify(is_within && found.len() <= 12, || format!("a replay has the chunks {found:?}"))?;
    for bytes_max in [500, usize::MAX] {
        let (mut reader, mut lengths) =
            (working("a snapshot", it.storage.snapshot().await)?, Vec::new());
        while let Some(chunk) = working("a snapshot", reader.next_chunk(bytes_max).await)? {
            lengths.push(chunk.len());
        }
        let (limit, bytes) = (bytes_max.min(CHUNK_BYTES), lengths.iter().sum::<usize>());
        verify(
            lengths.iter().all(|it| *it <= limit) && lengths.len() <= 2 * bytes / limit,
            || format!("a snapshot with the limit {limit} has the chunks {lengths:?}"),
        )?;
    }
    it.storage.stop().await;
    Ok(())
}

/// A new file is synced in steps of `unsynced_bytes`, because one large sync would stall the log.
async fn syncs(dice: &Dice) -> Checked {
    const STEPS: usize = 6;
    const STEP_BYTES: usize = 16_000;
    let mut it = Specimen::new(bare(), dice).await?;
    it.commit_rows((STEPS * STEP_BYTES / 1_000) as u64, 1_000).await?;
    let mut counts = Vec::new();
    for unsynced_bytes in [1 << 30, STEP_BYTES] {
        it = it.reopen(Sizes { unsynced_bytes, ..bare() }).await?;
        it.stage_removals(&Vec::from_iter(it.model.rows.keys().copied().take(1)));
        it.commit().await?;
        let stream = snapshot_of(&it.model).await?;
        it.tap.rewind(None);
        working("a defragmentation", it.storage.defragment().await)?;
        let copy = it.tap.made(Call::Sync).len();
        let writer = working("a snapshot", it.receive(&stream, STEP_BYTES / 4).await)?;
        working("an installation", writer.finish().await)?;
        counts.push([copy, it.tap.made(Call::Sync).len() - copy]);
    }
    it.storage.stop().await;
    let is_right =
        |at: usize| (STEPS - 2..=STEPS + 2).contains(&counts[1][at].saturating_sub(counts[0][at]));
    verify(is_right(0) && is_right(1), || {
        format!("a copy and a snapshot make {counts:?} syncs in one step and in {STEPS} steps")
    })
}
