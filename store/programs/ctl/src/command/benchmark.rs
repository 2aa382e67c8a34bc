//! Writes random keys from many connections, and measures how long each request takes.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use detcd_api::etcdserverpb::PutRequest;
use detcd_runtime::Runtime as _;
use detcd_runtime::tokio::TokioRuntime;
use openraft_rt::{AsyncRuntime as _, Instant as _};

use crate::cli::Global;
use crate::duration::Moment;
use crate::failure::{Failure, Result};
use crate::session::Session;

/// The keys and values that the clients write.
#[derive(Debug, Clone)]
pub(super) struct Workload {
    pub(super) prefix: String,
    pub(super) key_bytes: usize,
    pub(super) value_bytes: usize,
    pub(super) keys_max: u64,
    /// Maximum writes per second over all clients; `None` for no limit.
    pub(super) per_second: Option<u32>,
}

/// The state that all clients share.
pub(super) struct Benchmark {
    workload: Workload,
    /// Number of writes started so far.
    pub(super) begun: AtomicU64,
    is_over: AtomicBool,
    /// When the next write may begin.
    next: Mutex<Moment>,
}

/// Write latency statistics in seconds, and a count per error message.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Tally {
    pub(super) count: u64,
    sum: f64,
    squares: f64,
    pub(super) slowest: f64,
    pub(super) errors: BTreeMap<String, u64>,
}

impl Tally {
    fn add(&mut self, seconds: f64) {
        self.count += 1;
        self.sum += seconds;
        self.squares += seconds * seconds;
        self.slowest = self.slowest.max(seconds);
    }

    fn join(&mut self, other: Self) {
        self.count += other.count;
        self.sum += other.sum;
        self.squares += other.squares;
        self.slowest = self.slowest.max(other.slowest);
        for (error, count) in other.errors {
            *self.errors.entry(error).or_default() += count;
        }
    }

    /// The standard deviation of the latencies, in seconds.
    pub(super) fn deviation(&self) -> f64 {
        let count = self.count.max(1) as f64;
        let mean = self.sum / count;
        (self.squares / count - mean * mean).max(0.0).sqrt()
    }
}

/// Opens `count` sessions and distributes them round-robin over the endpoints, so that all members
/// get requests.
pub(super) async fn sessions(
    first: &Session,
    count: usize,
    global: &Global,
) -> Result<Vec<Session>> {
    let mut sessions = vec![first.clone()];
    let mut endpoints = global.endpoints.clone();
    while sessions.len() < count {
        endpoints.rotate_left(1);
        sessions.push(first.reopen(endpoints.clone()).await?);
    }
    Ok(sessions)
}

impl Benchmark {
    pub(super) fn new(workload: Workload) -> Arc<Self> {
        Arc::new(Self {
            workload,
            begun: AtomicU64::new(0),
            is_over: AtomicBool::new(false),
            next: Mutex::new(Moment::now()),
        })
    }

    /// Stops the clients from starting further writes.
    pub(super) fn stop(&self) {
        self.is_over.store(true, Ordering::Relaxed);
    }

    /// Lets each session write until all keys are written or the benchmark is stopped.
    pub(super) async fn run(self: &Arc<Self>, sessions: &[Session]) -> Result<Tally> {
        let clients: Vec<_> = sessions
            .iter()
            .map(|session| TokioRuntime::spawn(Arc::clone(self).write(session.clone())))
            .collect();
        let mut all = Tally::default();
        for client in clients {
            all.join(client.await.map_err(|error| Failure::error(error.to_string()))?);
        }
        Ok(all)
    }

    async fn write(self: Arc<Self>, session: Session) -> Tally {
        let mut tally = Tally::default();
        let value = vec![0; self.workload.value_bytes];
        while self.turn().await {
            let request = PutRequest::new(self.key(), value.clone());
            let begin = Moment::now();
            if let Err(status) = session.client.kv().put(request).await {
                *tally.errors.entry(status.message().to_owned()).or_default() += 1;
            }
            tally.add(begin.elapsed().as_secs_f64());
        }
        tally
    }

    /// Waits until the rate allows the next write. Returns `false` if the benchmark has finished.
    /// After a delay, the clients do not write faster to catch up.
    async fn turn(&self) -> bool {
        if let Some(rate) = self.workload.per_second {
            let now = Moment::now();
            let at = {
                let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
                let at = (*next).max(now);
                *next = at + Duration::from_secs(1) / rate;
                at
            };
            TokioRuntime::sleep(at.saturating_duration_since(now)).await;
        }
        !self.is_over.load(Ordering::Relaxed)
            && self.begun.fetch_add(1, Ordering::Relaxed) < self.workload.keys_max
    }

    fn key(&self) -> Vec<u8> {
        let mut key = self.workload.prefix.clone().into_bytes();
        key.extend(TokioRuntime::random_u64().to_be_bytes());
        key.resize(self.workload.prefix.len() + self.workload.key_bytes, 0);
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tallies_are_joined() {
        let (mut one, mut other) = (Tally::default(), Tally::default());
        for seconds in [1.0, 3.0] {
            one.add(seconds);
            other.add(seconds);
        }
        other.errors.insert("no space".to_owned(), 2);
        one.join(other);
        assert_eq!((one.count, one.slowest, one.deviation()), (4, 3.0, 1.0));
        assert_eq!(one.errors["no space"], 2);
        assert_eq!(Tally::default().deviation(), 0.0);
    }
}
