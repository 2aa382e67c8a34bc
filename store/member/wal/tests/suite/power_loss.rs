//! Tests the log with a power loss or an error at every disk operation. A random part of the unsynced data survives.

use std::io;
use std::pin::pin;
use std::task::{Context, Waker};

use detcd_runtime::tokio::TokioRuntime;
use detcd_testing::disk::TestDisk;
use detcd_testing::rng::Rng;
use detcd_testing::task::run;
use detcd_wal::Options;
use openraft_rt::AsyncRuntime;

use super::model::{Action, Model, Request};
use super::world::{OPTIONS, Results, TestLog, append, entry, open, open_with};

fn draw(rng: &mut Rng) -> Action {
    match rng.below(16) {
        0..9 => Action::Append {
            count: 1 + rng.below(4),
            payload_bytes: rng.below(300) as usize,
            new_term: rng.below(4) == 0,
        },
        9 | 10 => Action::Truncate { back: rng.below(6) },
        11 => Action::Purge { forward: rng.below(9) },
        12 => Action::InstallWithin { forward: rng.below(9) },
        13 => Action::Vote(rng.next_u64() as u8),
        14 => Action::Commit { back: rng.below(3) },
        _ if rng.below(3) == 0 => Action::InstallBeyond { gap: rng.below(9) },
        _ => Action::Vote(rng.next_u64() as u8),
    }
}

async fn ask(log: TestLog, request: Request, answer: impl FnOnce(io::Result<()>) + Send + 'static) {
    let outcome = match request {
        Request::Append(entries) => {
            log.append(entries, answer);
            return log.room().await;
        }
        Request::Commit(position) => return log.save_committed(Some(position)),
        Request::Truncate(last) => log.truncate_after(last).await,
        Request::Purge(upto) => log.purge(upto).await,
        Request::Install(upto) => log.install(upto).await,
        Request::Vote(vote) => log.save_vote(vote).await,
    };
    answer(outcome.map_err(io::Error::other));
}

/// The log states that are acceptable after a crash. `states` lists all states that the requests produced, in order.
/// `acknowledged` is the position of the last state that was reported durable. Recovery must yield that state or a
/// later one.
struct Promise {
    states: Vec<Model>,
    acknowledged: usize,
}

impl Promise {
    fn of(model: &Model) -> Self {
        Self { states: vec![model.clone()], acknowledged: 0 }
    }

    /// Sends up to `count` random requests, pipelining most of them, and then stops the log.
    async fn ask(&mut self, log: &TestLog, rng: &mut Rng, count: usize) {
        let answers = Results::default();
        let mut waiting = Vec::new();
        for _ in 0..count {
            let model = self.states.last().expect("never empty");
            let Some(request) = model.request(&draw(rng)) else { continue };
            let steps = model.steps(&request);
            self.states.extend(steps);
            let answer = answers.expect(self.states.len() as u64 - 1);
            waiting.push(TokioRuntime::spawn(ask(log.clone(), request, answer)));
            // The spawned task must queue its request before the next request is created.
            tokio::task::yield_now().await;
            if rng.below(3) == 0 {
                for asked in waiting.drain(..) {
                    asked.await.unwrap();
                }
            }
        }
        for asked in waiting {
            asked.await.unwrap();
        }
        log.stop().await;
        self.acknowledged = answers.so_far().into_iter().flatten().max().unwrap_or(0) as usize;
    }

    fn check(&self, found: &Model, case: &str) {
        let allowed = &self.states[self.acknowledged..];
        let is_allowed = allowed.iter().any(|state| state.uncommitted() == found.uncommitted());
        assert!(is_allowed, "{case}: found {found:#?}, acknowledged was {:#?}", allowed[0]);
        let is_known = self.states.iter().any(|state| state.committed == found.committed);
        assert!(is_known, "{case}: unknown commit");
        let next = found.last().map_or(0, |last| last.index + 1);
        assert!(
            found.committed.is_none_or(|mark| mark.index < next),
            "{case}: commit index beyond the end of the log"
        );
    }
}

/// Sends random requests to a log whose disk fails from operation `operation` on.
async fn live_until(seed: u64, operation: u64) -> (TestDisk, Promise) {
    let disk = TestDisk::new();
    disk.lose_power_at(operation);
    let mut promise = Promise::of(&Model::default());
    if let Ok((log, _)) = open(&disk).await {
        promise.ask(&log, &mut Rng(seed), 25).await;
    }
    (disk, promise)
}

async fn recover(disk: &TestDisk, case: &str) -> (TestLog, Model) {
    let (log, recovered) = open(disk).await.unwrap_or_else(|error| panic!("{case}: {error}"));
    let found = Model::of(&log, &recovered).await;
    (log, found)
}

/// Injects a power loss at disk operation `operation`, and sometimes another during recovery. Checks that acknowledged
/// data has survived. Then repeats this with more requests, to check that data lost earlier does not reappear. Returns
/// whether the first power loss happened.
async fn live_and_die(seed: u64, operation: u64) -> bool {
    let (disk, promise) = live_until(seed, operation).await;
    let died = disk.operations() > operation;

    let mut fate = Rng(seed ^ operation.wrapping_mul(0x5851_f42d_4c95_7f2d));
    let mut disk = disk.lose_power(&mut fate);
    disk.lose_power_at(fate.below(12));
    drop(open(&disk).await);
    disk = disk.lose_power(&mut fate);
    let case = format!("seed {seed}, power lost at operation {operation}");
    let (log, found) = recover(&disk, &case).await;
    promise.check(&found, &case);

    // Data that a recovery has reported must survive an immediate power loss.
    drop(log);
    disk = disk.lose_power(&mut fate);
    let (log, again) = recover(&disk, &case).await;
    assert_eq!(again, found, "{case}: reported and then lost");

    let mut promise = Promise::of(&found);
    promise.ask(&log, &mut fate, 8).await;
    disk = disk.lose_power(&mut fate);
    promise.check(&recover(&disk, &case).await.1, &case);
    died
}

/// Uses a disk that fails from operation `operation` on, and then restarts the process without a power loss. Checks
/// that the data found by this restart survives a later power loss. Returns whether an operation failed.
async fn live_and_restart(seed: u64, operation: u64) -> bool {
    let (disk, promise) = live_until(seed, operation).await;
    let refused = disk.operations() > operation;
    disk.lose_power_at(u64::MAX);

    let case = format!("seed {seed}, disk refused from operation {operation}");
    let (log, found) = recover(&disk, &case).await;
    promise.check(&found, &case);

    let mut fate = Rng(seed ^ operation.wrapping_mul(0x5851_f42d_4c95_7f2d));
    let mut promise = Promise::of(&found);
    let count = fate.below(4) as usize;
    promise.ask(&log, &mut fate, count).await;
    let disk = disk.lose_power(&mut fate);
    promise.check(&recover(&disk, &case).await.1, &case);
    refused
}

/// `live` gets a seed and the operation that fails, and returns whether the log has reached that operation.
fn fail_each_operation(seeds: u64, live: impl AsyncFn(u64, u64) -> bool) {
    for seed in 0..seeds {
        let operations = (0..).take_while(|it| run(live(seed, *it))).count();
        assert!(operations > 50, "seed {seed} did only {operations} operations");
    }
}

#[test]
fn data_recovered_after_a_disk_error_survives_a_later_power_loss() {
    fail_each_operation(4, live_and_restart);
}

#[test]
fn whatever_was_acknowledged_survives_power_loss_at_every_operation() {
    fail_each_operation(4, live_and_die);
}

#[test]
fn an_unfinished_batch_is_cut_and_never_comes_back() {
    let mut cut = 0;
    for seed in 0..200 {
        cut += run(async {
            let disk = TestDisk::new();
            let options =
                Options { segment_bytes_max: 1 << 16, batch_bytes_max: 1 << 16, ..OPTIONS };
            let (log, _) = open_with(&disk, options).await.unwrap();
            append(&log, vec![entry(1, 0, 10)]).await.unwrap();
            // The write succeeds, and the power fails before the sync. The three entries span at least two sectors, so
            // the batch may survive only in part.
            disk.lose_power_at(disk.operations() + 1);
            append(&log, vec![entry(1, 1, 200), entry(1, 2, 200), entry(1, 3, 200)])
                .await
                .unwrap_err();
            let disk = disk.lose_power(&mut Rng(seed));
            let (log, recovered) = open(&disk).await.unwrap();
            let last = recovered.last.unwrap().index;
            append(&log, vec![entry(2, last + 1, 0)]).await.unwrap();
            let (_, again) = open(&disk.lose_power(&mut Rng(seed))).await.unwrap();
            assert_eq!(again.last.map(|last| (last.term, last.index)), Some((2, last + 1)));
            assert_eq!(again.torn_tail_bytes, 0);
            u64::from(recovered.torn_tail_bytes > 0)
        });
    }
    assert!(cut > 20, "only {cut} tails were torn");
}

/// Returns whether the log has reached the failing operation.
async fn live_with_one_error(seed: u64, operation: u64) -> bool {
    let (disk, mut promise) = (TestDisk::new(), Promise::of(&Model::default()));
    disk.fail_at(operation);
    let mut is_reported = true;
    if let Ok((log, _)) = open(&disk).await {
        promise.ask(&log, &mut Rng(seed), 25).await;
        is_reported = pin!(log.failed()).poll(&mut Context::from_waker(Waker::noop())).is_ready();
    }
    let case = format!("seed {seed}, error in operation {operation}");
    assert_eq!(is_reported, disk.operations() > operation, "{case}");
    assert!(disk.operations() <= operation + 1, "{case}: the disk was used again");
    promise.check(&recover(&disk.lose_power(&mut Rng(operation)), &case).await.1, &case);
    is_reported
}

#[test]
fn an_error_in_any_operation_ends_the_log_and_loses_nothing_acknowledged() {
    fail_each_operation(2, live_with_one_error);
}
