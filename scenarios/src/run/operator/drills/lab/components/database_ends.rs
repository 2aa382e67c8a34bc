//! Stops or fails a database while callers wait for it, and then makes every call.

use std::io::ErrorKind;
use std::time::Duration;

use detcd_node::config::Sizes;
use detcd_node::storage::{Error, STATE_FILE};
use futures_util::FutureExt;
use futures_util::future::join;
use openraft_rt::{Watch, WatchSender};
use sim::disk::{Aim, Call, Stall};

use super::lives::{in_time, local, verify, working};
use super::specimen::{READINGS, Specimen, bare, is_waiting, snapshot_of};
use super::tap::Tap;
use super::transfers::{Watched, start_defragmentation};
use crate::dice::Dice;
use crate::run::operator::drills::lab::stalls::SEGMENTS;
use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::mistakes::{Checked, files_of, write_all};

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "ended databases",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(in_time(run(lab))),
};

const PENDING_BYTES: usize = 4_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum End {
    Stop,
    FailedCommit,
    ClosedLog,
}

async fn run(lab: Lab) -> Checked {
    lab.members.cluster.kill(1);
    for end in [End::Stop, End::FailedCommit, End::ClosedLog] {
        end_with_waiters(end, &lab.dice).await?;
    }
    for is_snapshot in [true, false] {
        fail_before_replacement(is_snapshot, &lab.dice).await?;
    }
    stop_during_copy(lab.dice.clone()).await?;
    failing_reads(&lab.dice).await
}

fn is_refusal(end: End, error: Option<&Error>) -> bool {
    matches!((end, error), (End::Stop, Some(Error::Stopped)))
        || (end != End::Stop && matches!(error, Some(Error::Failed(_))))
}

/// The log does not cover the staged rows, so they wait in memory. A snapshot is complete, and another is not.
async fn end_with_waiters(end: End, dice: &Dice) -> Checked {
    let sizes = Sizes { pending_bytes: PENDING_BYTES, row_cache_bytes: 1 << 20, ..bare() };
    let mut it = Specimen::new(sizes, dice).await?;
    it.commit_rows(6, 10).await?;
    _ = it.log_durable.send(Some(it.model.index()));
    it.stage_rows(1, 2 * PENDING_BYTES);
    let stream = snapshot_of(&it.ahead()).await?;
    let mut complete = working("a snapshot", it.receive(&stream, usize::MAX).await)?;
    working("a snapshot", complete.complete().await)?;
    let mut begun = working("a snapshot", it.storage.install().await)?;

    let storage = it.storage.clone();
    let (mut room, mut flush) = (local(storage.room()), local(storage.flush()));
    let waits = is_waiting(&mut room).await && is_waiting(&mut flush).await;
    verify(waits, || "a caller does not wait for the log".to_owned())?;
    match end {
        End::Stop => storage.stop().await,
        End::FailedCommit => {
            it.tap.rewind(Some((0, ErrorKind::Other)));
            _ = it.log_durable.send(Some(u64::MAX));
        }
        End::ClosedLog => it.log_durable = Watched::channel(None).0,
    }
    wait(100).await;
    let is_released = room.now_or_never().is_some() && storage.room().now_or_never().is_some();
    verify(is_released, || format!("after {end:?}, a caller still waits for room"))?;
    verify(it.has_failed() == (end != End::Stop), || format!("{end:?} is reported wrongly"))?;

    it.tap.rewind(None);
    let mut errors = vec![
        flush.now_or_never().and_then(Result::err),
        storage.flush().await.err(),
        storage.defragment().await.err(),
        storage.install().await.err(),
        begun.write(stream).await.err(),
        complete.finish().await.err(),
    ];
    for reading in READINGS {
        errors.push(it.read(reading).await.err());
    }
    storage.stop().await;
    let calls = it.tap.rewind(None);
    verify(errors.iter().all(|it| is_refusal(end, it.as_ref())) && calls.is_empty(), || {
        format!("after {end:?}, a database answers {errors:?}, and makes the calls {calls:?}")
    })
}

/// A new file waits for a slow commit, which then fails. The file must not replace the database.
async fn fail_before_replacement(is_snapshot: bool, dice: &Dice) -> Checked {
    let mut it = Specimen::new(bare(), dice).await?;
    it.commit_rows(6, 10).await?;
    it.stage_rows(1, 10);
    let stream = snapshot_of(&it.ahead()).await?;
    it.commit().await?;
    let mut writer = working("a snapshot", it.receive(&stream, usize::MAX).await)?;
    working("a snapshot", writer.complete().await)?;
    it.stage(Vec::new());
    let stall = Stall::new(Duration::from_millis(200), STATE_FILE);
    it.tap.disk.set_faults(|faults| {
        faults.sync_stalls = stall;
        faults.fails.insert(Call::Sync, Aim::next(STATE_FILE));
    });
    it.tap.rewind(None);
    let replacing = async {
        wait(1).await;
        if is_snapshot { writer.finish().await.map(drop) } else { it.storage.defragment().await }
    };
    let (committed, replaced) = join(it.storage.flush(), replacing).await;
    let renames = it.tap.made(Call::Rename);
    verify(committed.is_err() && replaced.is_err() && renames.is_empty(), || {
        format!("after the commit {committed:?}, a new file gives {replaced:?} with {renames:?}")
    })
}

/// A stop does not wait for a whole defragmentation, and the database stays as the stop has left it.
async fn stop_during_copy(dice: Dice) -> Checked {
    let mut it = Specimen::new(Sizes { unsynced_bytes: 1, ..bare() }, &dice).await?;
    it.fragment(80).await?;
    let stall = Stall::new(Duration::from_millis(20), SEGMENTS);
    it.tap.disk.set_faults(|faults| faults.sync_stalls = stall);
    let copying = start_defragmentation(it.storage.clone());
    wait(it.dice.between(1..=150)).await;
    it.storage.stop().await;
    it.tap.rewind(None);
    let copied = copying.await.map_err(|trouble| trouble.to_string());
    let renames = it.tap.made(Call::Rename);
    verify(copied.is_err() && renames.is_empty() && !it.has_failed(), || {
        format!("after a stop, a defragmentation gives {copied:?} with {renames:?}")
    })?;
    it.reopen(bare()).await?.check_settled("a stop during a defragmentation").await
}

/// Each way of reading reports a failed read and a changed block, and ends the database.
async fn failing_reads(dice: &Dice) -> Checked {
    const VALUE_BYTES: usize = 2_500;
    let mut first = Specimen::new(bare(), dice).await?;
    first.commit_rows(5, VALUE_BYTES).await?;
    first.storage.stop().await;
    let (files, disk) = (files_of(&first.tap.disk), first.tap.disk.clone());
    for (reading, is_changed) in READINGS.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        disk.kill();
        disk.lose_everything();
        working("writing a file", write_all(&disk.mount(), &files))?;
        let opened = Specimen::open(Tap::new(&disk), bare(), dice).await;
        let it = Specimen { model: first.model.clone(), ..working("opening", opened)? };
        it.tap.rewind(None);
        working("a read", it.read(reading).await)?;
        let count = it.tap.count();
        if is_changed {
            for (name, bytes) in files.iter().filter(|(name, _)| name.starts_with(SEGMENTS)) {
                working("a flip", disk.flip_bit(name, first.dice.below(8 * bytes.len() as u64)))?;
            }
        } else {
            it.tap.rewind(Some((first.dice.index(count), ErrorKind::Other)));
        }
        let result = it.read(reading).await;
        let is_blamed =
            result.as_ref().is_err_and(|it| it.to_string().contains("damaged") == is_changed);
        verify(is_blamed && it.has_failed(), || format!("a failing {reading:?} gives {result:?}"))?;
        it.storage.stop().await;
    }
    Ok(())
}
