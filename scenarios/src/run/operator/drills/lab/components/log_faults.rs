//! Repeats one life of a log, and fails another disk call each time.
//!
//! The log reports every error, answers every waiting caller once and in order, and then leaves the disk alone.

use std::io::{self, ErrorKind};

use detcd_node::wal::{self, Entry, Error, Options};
use futures_util::FutureExt;
use sim::disk::Timing;

use super::lives::{Bench, in_time, local, verify, working};
use super::log::{IDENTITY, Log};
use super::log_model::{after, position};
use super::tap::{Fault, Tap};
use crate::run::operator::drills::lab::{Experiment, Lab, settings, wait};
use crate::run::operator::mistakes::{Checked, Trouble, write_all};
use crate::run::shared::Shared;

pub(super) const EXPERIMENT: Experiment = Experiment {
    name: "failing calls of logs",
    settings: |_| settings(1, |_| {}),
    perform: |lab| local(run(lab)),
};

const OPTIONS: Options = Options {
    segment_bytes_max: 1_500,
    cache_bytes_max: 0,
    batch_bytes_max: 500,
    queue_bytes_max: 500,
};
const APPENDS: u64 = 4;

/// The number of each request with a callback, and the kind of its error, in the order of the calls.
type Outcomes = Shared<Vec<(u64, Option<ErrorKind>)>>;

/// What the log has acknowledged.
#[derive(Debug, Default)]
struct Promised {
    next: u64,
    purged: u64,
    has_vote: bool,
}

fn entry(index: u64) -> Entry {
    Entry { position: position(1, index), payload: vec![index as u8; 300].into() }
}

async fn run(mut lab: Lab) -> Checked {
    let mut bench = Bench::new(&mut lab, Timing::default());
    let count = in_time(attempt(&mut bench, None)).await?;
    for place in 0..count {
        let kind = *bench.dice.pick(&[ErrorKind::Other, ErrorKind::StorageFull]);
        in_time(attempt(&mut bench, Some((place, kind)))).await.map_err(|trouble| {
            Trouble::WrongAnswer(format!("if call {place} of a log gives {kind:?}, {trouble}"))
        })?;
    }
    Ok(())
}

/// Returns the number of disk calls.
async fn attempt(bench: &mut Bench, fault: Option<Fault>) -> Checked<usize> {
    bench.disk.lose_everything();
    let leftover = [("wal-0000000000000009-0000000000000009.log.tmp".to_owned(), vec![1])].into();
    working("writing a file", write_all(&bench.disk.mount(), &leftover))?;
    let (tap, mut promised) = (Tap::new(&bench.disk), Promised::default());
    tap.rewind(fault);
    let mut error = None;
    for _ in 0..2 {
        if error.is_none() {
            error = live(&tap, fault, &mut promised).await?;
        }
    }
    let (struck, count) = (tap.struck(), tap.count());
    let names_file = error.as_ref().is_none_or(|it| it.contains("wal-"));
    verify(error.is_some() == fault.is_some() && names_file, || {
        format!("a log gives {error:?} after a failure of {struck:?}")
    })?;
    bench.crash();
    let (log, found) =
        working("recovery", Log::open(Tap::new(&bench.disk).shared(), IDENTITY, OPTIONS).await)?;
    let (first, next) = (after(found.purged), after(found.last));
    let entries = working("a read", log.read(first..next, usize::MAX).await)?;
    log.stop().await;
    bench.disk.kill();
    let is_kept = next >= promised.next
        && first >= promised.purged
        && found.vote.is_some() >= promised.has_vote;
    verify(is_kept && entries.into_iter().eq((first..next).map(entry)), || {
        format!("recovery finds {found:?} after {promised:?}")
    })?;
    Ok(count)
}

/// Opens, fills, reads, purges and stops the log. Returns the first error.
async fn live(tap: &Tap, fault: Option<Fault>, promised: &mut Promised) -> Checked<Option<String>> {
    let opened = async {
        Log::identify(tap.shared()).await?;
        Log::open(tap.shared(), IDENTITY, OPTIONS).await
    };
    let (log, wal::Recovered { last, .. }) = match opened.await {
        Ok(opened) => opened,
        Err(error) => return Ok(Some(error.to_string())),
    };
    let (first, outcomes) = (after(last), Outcomes::new(Vec::new()));
    let note = |number| {
        let outcomes = outcomes.clone();
        move |result: io::Result<()>| {
            outcomes.lock().push((number, result.err().map(|it| it.kind())))
        }
    };
    working("a vote", log.queue_vote("vote".into(), note(0)))?;
    for number in 1..=APPENDS {
        let index = first + 2 * (number - 1);
        log.append(vec![entry(index), entry(index + 1)], note(number));
    }
    log.room().await;
    wait(100).await;
    let outcomes = outcomes.lock().clone();
    let good = outcomes.iter().take_while(|(_, error)| error.is_none()).count() as u64;
    let due = (0..=APPENDS).map(|it| (it, fault.filter(|_| it >= good).map(|(_, kind)| kind)));
    verify(due.eq(outcomes.iter().copied()), || format!("the callers get {outcomes:?}"))?;
    (promised.has_vote, promised.next) =
        (promised.has_vote || good > 0, first + 2 * good.saturating_sub(1));

    let upto = first + 2 * APPENDS - 2;
    let purging = async {
        log.read(first..u64::MAX, usize::MAX).await?;
        log.purge(position(1, upto)).await?;
        promised.purged = upto + 1;
        log.save_committed(Some(position(1, upto)));
        Ok::<_, Error>(())
    };
    let result = purging.await;
    wait(100).await;
    if log.failed().now_or_never().is_some() {
        check_failed(&log, tap).await?;
    }
    log.stop().await;
    Ok(log.failed().now_or_never().or(result.err().map(|it| it.to_string())))
}

async fn check_failed(log: &Log, tap: &Tap) -> Checked {
    let (count, next) = (tap.count(), after(log.last()));
    let (done, mut outcome) = tokio::sync::oneshot::channel();
    log.append(vec![entry(next)], |result| _ = done.send(result.is_err()));
    let errors = [
        log.read(next..next + 1, 0).await.err(),
        log.save_vote("late".into()).await.err(),
        log.queue_vote("late".into(), drop).err(),
        log.truncate_after(log.last()).await.err(),
        log.purge(position(1, 0)).await.err(),
        log.install(position(2, next)).await.err(),
    ];
    let has_room = log.room().now_or_never().is_some();
    log.stop().await;
    let refuses = errors.iter().all(|it| matches!(it, Some(Error::Failed { .. })));
    let is_unchanged = count == tap.count() && next == after(log.last());
    verify(refuses && has_room && is_unchanged && outcome.try_recv() == Ok(true), || {
        format!("a failed log works on, blocks its callers, or answers {errors:?}")
    })
}
