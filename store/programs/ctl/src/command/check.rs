//! The `check` command: `perf` and `datascale`.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use detcd_api::etcdserverpb::{
    CompactionRequest, DefragmentRequest, DeleteRangeRequest, RangeRequest,
};
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::{AsyncRuntime as _, Instant as _};

use super::benchmark::{Benchmark, Tally, Workload, sessions};
use super::lease_session::Interrupts;
use super::memory;
use crate::cli::{Check, CheckDatascale, CheckPerf, Global};
use crate::duration::Moment;
use crate::failure::{Failure, Result};
use crate::key_range::KeyRange;
use crate::output::Say;
use crate::progress::Progress;
use crate::session::{Session, repeated};

const PERF_TIME: Duration = Duration::from_secs(60);
/// Interval between updates of the progress line.
const PROGRESS_PAUSE: Duration = Duration::from_millis(200);
/// `check perf` fails if any request takes longer than this.
const SLOWEST_SECONDS: f64 = 0.5;
/// `check perf` fails if the standard deviation of the latency exceeds this.
const DEVIATION_SECONDS: f64 = 0.1;
/// `check perf` fails unless the throughput exceeds this fraction of the target rate.
const RATE_SHARE: f64 = 0.9;

pub async fn run(check: &Check, global: &Global, say: &mut impl Say) -> Result<()> {
    match check {
        Check::Perf(check) => perf(check, global, PERF_TIME, say).await,
        Check::Datascale(check) => datascale(check, global, say).await,
    }
}

/// Converts the value of `--load` to an index into the tables of workload sizes, from 0 for small
/// to 3 for extra large.
fn load(name: &str) -> Result<usize> {
    match name {
        "s" | "small" => Ok(0),
        "m" | "medium" => Ok(1),
        "l" | "large" => Ok(2),
        "xl" | "xLarge" => Ok(3),
        _ => Err(Failure::feature(format!("unknown load option {name}"))),
    }
}

/// Runs a write load for the duration `time`. Fails on write errors, or if throughput or latency misses its target.
pub async fn perf(
    check: &CheckPerf,
    global: &Global,
    time: Duration,
    say: &mut impl Say,
) -> Result<()> {
    let load = load(&check.load)?;
    let (rate, clients) = [(150, 50), (1000, 200), (8000, 500), (15_000, 1000)][load];
    let first = Session::open(global).await?;
    refuse_keys(&first, &check.prefix).await?;
    let sessions = sessions(&first, clients, global).await?;
    let benchmark = Benchmark::new(Workload {
        prefix: check.prefix.clone(),
        key_bytes: 256,
        value_bytes: 1024,
        keys_max: u64::MAX,
        per_second: Some(rate),
    });
    let begin = Moment::now();
    let (mut progress, whole) = (Progress::new("writing"), time.as_millis() as u64);
    let tally = watched(&benchmark, &sessions, |_| {
        let elapsed = begin.elapsed();
        progress.at(elapsed.as_millis() as u64, whole);
        elapsed < time
    });
    let tally = tally.await?;
    drop(progress);
    let seconds = begin.elapsed().as_secs_f64();
    clean_up(&first, &check.prefix, check.auto_compact, check.auto_defrag, global, say).await?;
    let (lines, passed) = verdict(&tally, tally.count as f64 / seconds, f64::from(rate));
    say(lines.as_bytes());
    if passed { Ok(()) } else { Err(Failure { text: None, code: 1 }) }
}

/// Runs the benchmark until all keys are written, `go_on` returns `false`, or the program is
/// interrupted. `go_on` receives the number of writes started so far.
async fn watched(
    benchmark: &Arc<Benchmark>,
    sessions: &[Session],
    mut go_on: impl FnMut(u64) -> bool,
) -> Result<Tally> {
    let mut interrupts = Interrupts::noticed()?;
    let mut running = std::pin::pin!(benchmark.run(sessions));
    loop {
        tokio::select! {
            biased;
            tally = &mut running => return tally,
            () = interrupts.next() => benchmark.stop(),
            () = TokioRuntime::sleep(PROGRESS_PAUSE) => {
                if !go_on(benchmark.begun.load(Ordering::Relaxed)) {
                    benchmark.stop();
                }
            }
        }
    }
}

/// Returns the report text and whether the check passed. `rate` and `wanted` are in writes per second.
fn verdict(tally: &Tally, rate: f64, wanted: f64) -> (String, bool) {
    let whole = rate as u64 + 1;
    let (slowest, deviation) = (tally.slowest, tally.deviation());
    let mut lines = errors(tally);
    let fast = rate / wanted > RATE_SHARE;
    lines.push(match fast {
        true => format!("PASS: Throughput is {whole} writes/s"),
        false => format!("FAIL: Throughput too low: {whole} writes/s"),
    });
    let steady = slowest <= SLOWEST_SECONDS;
    lines.push(match steady {
        true => format!("PASS: Slowest request took {slowest:.6}s"),
        false => format!("Slowest request took too long: {slowest:.6}s"),
    });
    let even = deviation <= DEVIATION_SECONDS;
    lines.push(match even {
        true => format!("PASS: Stddev is {deviation:.6}s"),
        false => format!("Stddev too high: {deviation:.6}s"),
    });
    let passed = tally.errors.is_empty() && fast && steady && even;
    lines.push(if passed { "PASS" } else { "FAIL" }.to_owned());
    (lines.join("\n") + "\n", passed)
}

fn errors(tally: &Tally) -> Vec<String> {
    let each = tally.errors.iter();
    let mut lines: Vec<String> =
        each.map(|(error, count)| format!("FAIL: ERROR({error}) -> {count}")).collect();
    if !lines.is_empty() {
        lines.insert(0, "FAIL: too many errors".to_owned());
    }
    lines
}

async fn datascale(check: &CheckDatascale, global: &Global, say: &mut impl Say) -> Result<()> {
    let load = load(&check.load)?;
    let (keys, clients) = [(10_000, 50), (100_000, 200), (1_000_000, 500), (3_000_000, 1000)][load];
    let endpoint = global.endpoints.first().map_or("", String::as_str);
    let first = Session::open(global).await?;
    refuse_keys(&first, &check.prefix).await?;
    let before = memory::resident_bytes(endpoint, global).await?;
    let sessions = sessions(&first, clients, global).await?;
    let what = format!(
        "Start data scale check for work load [{keys} key-value pairs, 1024 bytes per key-value, \
         {clients} concurrent clients].\n"
    );
    say(what.as_bytes());
    let benchmark = Benchmark::new(Workload {
        prefix: check.prefix.clone(),
        key_bytes: 512,
        value_bytes: 512,
        keys_max: keys,
        per_second: None,
    });
    let mut progress = Progress::new("writing");
    let tally = watched(&benchmark, &sessions, |begun| {
        progress.at(begun, keys);
        true
    });
    let tally = tally.await?;
    drop(progress);
    let after = memory::resident_bytes(endpoint, global).await;
    clean_up(&first, &check.prefix, check.auto_compact, check.auto_defrag, global, say).await?;
    let after = after?;
    if !tally.errors.is_empty() {
        say((errors(&tally).join("\n") + "\n").as_bytes());
        return Err(Failure { text: None, code: 1 });
    }
    let used = (after - before) / f64::from(1 << 20);
    say(format!("PASS: Approximate system memory used : {used:.2} MB.\n").as_bytes());
    Ok(())
}

/// Fails if keys with this prefix already exist, because the check would delete them during its
/// cleanup.
async fn refuse_keys(session: &Session, prefix: &str) -> Result<()> {
    if prefix.is_empty() {
        let text = "--prefix must not be empty: the check deletes all keys with this prefix";
        return Err(Failure::arguments(text));
    }
    let KeyRange { key, end } = KeyRange::prefix(prefix.as_bytes());
    let request = RangeRequest { limit: 1, ..RangeRequest::between(key, end) };
    let found = repeated!(session, kv.range(request)).await?;
    if found.kvs.is_empty() {
        return Ok(());
    }
    let advice = format!("Delete with 'etcdctl del --prefix {prefix}' first");
    Err(Failure::input(format!("prefix \"{prefix}\" has keys. {advice}")))
}

async fn clean_up(
    session: &Session,
    prefix: &str,
    compact: bool,
    defrag: bool,
    global: &Global,
    say: &mut impl Say,
) -> Result<()> {
    let KeyRange { key, end } = KeyRange::prefix(prefix.as_bytes());
    let request = DeleteRangeRequest::between(key, end);
    // Deleting many keys takes long, so there is no time limit.
    let deleted = session.client.kv().delete_range(request).await?.into_inner();
    if compact {
        let revision = deleted.header.map_or(0, |header| header.revision);
        say(format!("Compacting with revision {revision}\n").as_bytes());
        let request = CompactionRequest { revision, physical: true };
        session.client.kv().compact(request).await?;
        say(format!("Compacted with revision {revision}\n").as_bytes());
    }
    for endpoint in global.endpoints.iter().filter(|_| defrag) {
        say(format!("Defragmenting \"{endpoint}\"\n").as_bytes());
        let session = session.reopen(vec![endpoint.clone()]).await?;
        session.client.maintenance().defragment(DefragmentRequest {}).await?;
        say(format!("Defragmented \"{endpoint}\"\n").as_bytes());
    }
    Ok(())
}
