//! Remembers a few metrics of all members, so that the console has plots as soon as it opens.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use detcd_replica::Replica;
use detcd_runtime::Runtime;
use futures_util::future::join_all;
use openraft_rt::Instant;
use serde_json::{Map, Value, json};

use super::members::{hex, samples_of};
use crate::monitor::Monitor;

const INTERVAL: Duration = Duration::from_secs(5);
const ROUNDS_MAX: usize = 121;

/// The metrics that `page/views/plots.js` draws.
const KEPT: [&str; 6] = [
    "etcd_mvcc_put_total",
    "etcd_mvcc_range_total",
    "etcd_server_proposals_pending",
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "process_resident_memory_bytes",
    "process_cpu_seconds_total",
];

/// The id and the values of each member that has answered.
type Round = Vec<(u64, [Option<f64>; KEPT.len()])>;

pub(crate) struct History<R: Runtime>(Mutex<VecDeque<(R::Instant, Round)>>);

impl<R: Runtime> Default for History<R> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<R: Runtime> History<R> {
    fn rounds(&self) -> MutexGuard<'_, VecDeque<(R::Instant, Round)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs until the member stops.
    pub(crate) async fn record(&self, replica: &Replica<R>, monitor: &Monitor) {
        loop {
            let (begin, members) = (R::Instant::now(), replica.cluster().members());
            let asking = members.iter().map(|member| async move {
                let samples = samples_of(replica, monitor, member).await?;
                Some((member.id, KEPT.map(|name| samples.sum(name))))
            });
            self.push(begin, join_all(asking).await.into_iter().flatten().collect());
            R::sleep_until(begin + INTERVAL).await;
        }
    }

    fn push(&self, at: R::Instant, round: Round) {
        let mut rounds = self.rounds();
        if rounds.len() == ROUNDS_MAX {
            rounds.pop_front();
        }
        rounds.push_back((at, round));
    }

    /// The oldest round comes first. Each member has its values in the order of `names`.
    pub(super) fn json(&self) -> Value {
        let round_json = |(at, round): &(R::Instant, Round)| {
            let members: Map<_, _> = round.iter().map(|(id, it)| (hex(*id), json!(it))).collect();
            json!({ "age_seconds": at.elapsed().as_secs_f64(), "members": members })
        };
        json!({ "names": KEPT, "rounds": self.rounds().iter().map(round_json).collect::<Value>() })
    }
}

#[cfg(test)]
mod tests {
    use detcd_runtime::tokio::TokioRuntime;

    use super::*;

    #[test]
    fn only_the_newest_rounds_stay() {
        let history = History::<TokioRuntime>::default();
        for round in 0..=ROUNDS_MAX as u64 {
            history.push(Instant::now(), vec![(round, [None; KEPT.len()])]);
        }
        let kept = Vec::from_iter(history.rounds().iter().map(|(_, round)| round[0].0));
        assert_eq!(kept, Vec::from_iter(1..=ROUNDS_MAX as u64));
    }
}
