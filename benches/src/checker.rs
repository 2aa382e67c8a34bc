//! Measures the strict serializability checker on a valid history. For comparison, also measures a Wing-Gong/Lowe
//! search, which ignores revisions.

use std::fmt;
use std::time::{Duration, Instant};

use jepsen_like::checker::linearizability::{self, EtcdModel};
use jepsen_like::checker::{Options, Verdict, strict_serializability};
use jepsen_like::history::{
    Blob, Event, History, InfoKind, OpId, PutRequest, RangeRequest, Request, Response,
};
use jepsen_like::model::State;

use crate::process::cpu_time;

const SEARCH_STEPS_MAX: usize = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    pub operations: u64,
    pub clients: u64,
    pub keys: u64,
    /// One in this many operations has an unknown outcome; 0 for none.
    pub unknown_one_in: u64,
}

#[derive(Debug, Clone)]
pub struct Checked {
    pub shape: Shape,
    /// The checker's verdict. The history is valid, so anything but a pass is a bug in the checker.
    pub verdict: Verdict,
    pub unknown: usize,
    /// The time of the checker alone, without generating the history.
    pub wall: Duration,
    /// CPU time of this process, which other programs affect less than wall time. Zero if unknown.
    pub cpu: Duration,
    /// The verdict and duration of the exhaustive search; `None` if the search did not run.
    pub search: Option<(Verdict, Duration)>,
}

impl fmt::Display for Checked {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Shape { operations, clients, keys, unknown_one_in } = self.shape;
        let verdict = word(&self.verdict);
        write!(
            out,
            "checker --operations {operations} --clients {clients} --keys {keys} \
             --unknown-one-in {unknown_one_in}: {:.1} ms ({} of CPU), {:.2} us per operation \
             ({verdict}, {} unknown)",
            self.wall.as_secs_f64() * 1e3,
            self.cpu.as_millis(),
            self.wall.as_secs_f64() * 1e6 / operations.max(1) as f64,
            self.unknown
        )?;
        match &self.search {
            Some((verdict, wall)) => {
                let milliseconds = wall.as_secs_f64() * 1e3;
                write!(out, "; by search {milliseconds:.1} ms ({})", word(verdict))
            }
            None => Ok(()),
        }
    }
}

fn word(verdict: &Verdict) -> &'static str {
    match verdict {
        Verdict::Pass => "pass",
        Verdict::Inconclusive { .. } => "gave up",
        Verdict::Violation(_) => "NOT A PASS",
    }
}

/// Generates and checks a history. Also runs the search if the history has at most `search_max`
/// operations.
pub fn run(shape: Shape, search_max: u64) -> Checked {
    let history = generate(shape);
    let operations = history.operations();
    let cpu = || cpu_time(&[std::process::id()]).unwrap_or_default();
    let (begin, cpu_before) = (Instant::now(), cpu());
    let analysis = strict_serializability::check(&history, &operations, &Options::default());
    let (wall, cpu) = (begin.elapsed(), cpu().saturating_sub(cpu_before));
    let unknown = analysis.statistics.unknown;
    let search = (shape.operations <= search_max).then(|| {
        let calls = EtcdModel::calls(&operations);
        let begin = Instant::now();
        let verdict = linearizability::check(&EtcdModel, &calls, SEARCH_STEPS_MAX);
        (verdict, begin.elapsed())
    });
    Checked { shape, verdict: analysis.verdict, unknown, wall, cpu, search }
}

/// Generates a valid history. Each client always has one operation in flight, which takes effect in
/// the model between its call and its end.
///
/// Three of four operations are puts with unique values; the others read one key.
pub fn generate(shape: Shape) -> History {
    let mut history = History::default();
    let mut state = State::default();
    let mut time = 0;
    for op in 1..=shape.operations + shape.clients {
        time += 1;
        // Ends the client's previous operation before its next one begins.
        if let Some(earlier) = op.checked_sub(shape.clients).filter(|earlier| *earlier > 0) {
            let response = state.step(&request(shape, earlier)).expect("its requests are valid");
            history.push(end(shape, earlier, time, response));
        }
        if op <= shape.operations {
            let (client, request) = (op % shape.clients, request(shape, op));
            history.push(Event::Invoke { time, op, client, member: 1, request });
        }
    }
    history
}

fn request(shape: Shape, op: OpId) -> Request {
    let number = op.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
    let key = Blob::from(format!("k{}", number % shape.keys.max(1)).as_str());
    if op.is_multiple_of(4) {
        return Request::Range(RangeRequest { key, ..RangeRequest::default() });
    }
    let value = Blob::from(format!("v{op}").as_str());
    Request::Put(PutRequest { key, value, ..PutRequest::default() })
}

fn end(shape: Shape, op: OpId, time: u64, response: Response) -> Event {
    if shape.unknown_one_in > 0 && op.is_multiple_of(shape.unknown_one_in) {
        return Event::Info { time, op, error: InfoKind::Timeout.into() };
    }
    Event::Ok { time, op, response }
}
