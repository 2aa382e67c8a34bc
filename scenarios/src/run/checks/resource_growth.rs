//! Checks that memory and disk usage do not grow while the same keys are overwritten.
//!
//! Each round overwrites a few keys, compacts the history and measures every member. Growth between rounds is a leak
//! that no response reveals, but that would fill a machine in weeks. Before the compaction, memory may grow in
//! proportion to the bytes written.

use std::collections::BTreeMap;
use std::time::Duration;

use jepsen_like::history::{Blob, PutRequest, Request};
use openraft_rt::AsyncRuntime;
use reports::grouped;
use sim::SimRuntime;

use super::liveness::Liveness;
use crate::plan::ClusterPlan;
use crate::run::cluster::links::Link;

const CHECKER: &str = "growth";
const WRITES_FAIL: &str = "writes fail in the healed cluster";
/// Growth is a finding only if it occurs again within this many rounds. A bounded buffer may grow once, but a leaking
/// one doubles again when the number of writes has doubled.
const CONFIRMING_ROUNDS: usize = 4;
const KEYS: u64 = 20;
const VALUE_BYTES: usize = 256;
/// The time limit of a request. It is long because a physical compaction commits every few rows if `chunk-rows` is
/// small.
const PATIENCE: Duration = Duration::from_secs(60);
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The wait after a compaction. It is long enough for a snapshot, the purge of the log, and the database commit.
const REST: Duration = Duration::from_secs(3);

/// The bytes of memory that one write may use in the key history. Its log entry may use the same amount again.
const MEMORY_PER_WRITE: u64 = 4 * VALUE_BYTES as u64;
/// How many bytes of memory growth are tolerated between two idle moments. Buffers and tables grow in steps.
const MEMORY_SLACK: u64 = 256 << 10;
/// How many bytes of disk growth are tolerated: one log segment and one growth step of the database.
const DISK_SLACK: u64 = 1 << 20;

/// The memory and disk usage of a member, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Footprint {
    memory: u64,
    /// The events that wait for watch clients. On a thin link, a queue may grow up to its limit.
    queued: u64,
    disk: u64,
}

impl Liveness {
    /// Runs rounds of `plan.overwrites` writes to the same keys, and checks that the last round grows neither memory
    /// nor disk usage.
    pub(crate) async fn stay_level(&mut self, plan: &ClusterPlan) {
        let writes = plan.overwrites;
        // The maximum length of the log. After a snapshot, a quarter of `snapshot_count` entries stays, and a snapshot
        // may be late by one interval.
        let logged = writes.min(2 * plan.snapshot_count + plan.snapshot_count / 2);
        let begin = self.world.true_time();
        self.reset_abandoned_connections();
        for _ in 0..2 {
            // Two warm-up rounds fill the caches, so that the measured round does not count their growth as a leak.
            if !self.overwrite(writes).await || !self.rest().await {
                self.findings.add_since(begin, CHECKER, WRITES_FAIL.to_owned());
                return;
            }
        }
        let mut found = self.measure_round(writes, logged).await;
        if found.as_ref().is_some_and(|found| !found.is_empty()) {
            for _ in 0..CONFIRMING_ROUNDS {
                found = self.measure_round(writes, logged).await;
                if found.as_ref().is_none_or(|found| !found.is_empty()) {
                    break;
                }
            }
        }
        for message in found.unwrap_or_else(|| vec![WRITES_FAIL.to_owned()]) {
            self.findings.add_since(begin, CHECKER, message);
        }
    }

    /// If a client closes a connection that loses all data, the member keeps sending watch events to that client. The
    /// events fill bounded send buffers over many rounds, so the check would report a leak. The healing phase misses
    /// these connections, because it resets only those that are open at both ends.
    fn reset_abandoned_connections(&self) {
        for member in self.members.serving() {
            for (one, other) in self.members.links.machines(Link::to_clients(member)) {
                self.members.network().reset_silent(one, other);
            }
        }
    }

    /// Runs one round and describes what grew too much. `None` if the writes or the compaction failed.
    async fn measure_round(&mut self, writes: u64, logged: u64) -> Option<Vec<String>> {
        let before = self.weigh();
        let is_written = self.overwrite(writes).await;
        let full = self.weigh();
        (is_written && self.rest().await).then_some(())?;
        let after = self.weigh();
        let mut found = Vec::new();
        for (member, before) in &before {
            let (Some(full), Some(after)) = (full.get(member), after.get(member)) else { continue };
            let excesses = excesses(writes, logged, *before, *full, *after);
            found.extend(excesses.iter().map(|what| format!("member {member}: {what}")));
        }
        Some(found)
    }

    /// Returns false if a write keeps failing. A late effect of a fault may still stop a member.
    async fn overwrite(&mut self, writes: u64) -> bool {
        for count in 0..writes {
            let deadline = self.step_deadline();
            while !self.overwrite_once(count).await {
                if self.world.true_time() >= deadline {
                    return false;
                }
                self.restart();
                SimRuntime::sleep(RETRY_PAUSE).await;
            }
        }
        true
    }

    async fn overwrite_once(&mut self, count: u64) -> bool {
        let mut members = self.members.serving();
        members.retain(|member| !self.members.roster.is_learner(*member));
        let place = usize::try_from(count).unwrap_or(0) % members.len().max(1);
        let Some(member) = members.get(place) else { return false };
        let op = self.session.recorder().new_op();
        let put = Request::Put(PutRequest {
            key: format!("level {}", count % KEYS).as_str().into(),
            value: Blob::from(format!("{op:.<VALUE_BYTES$}").as_str()),
            ..PutRequest::default()
        });
        self.session.call_as(op, *member, put, PATIENCE).await.is_some()
    }

    /// Compacts the history and waits until the members have released the removed data.
    async fn rest(&mut self) -> bool {
        let member = self.members.leader().unwrap_or(1);
        let is_compacted = self.compact(member, self.revision(), PATIENCE).await;
        SimRuntime::sleep(REST).await;
        is_compacted
    }

    fn weigh(&self) -> BTreeMap<usize, Footprint> {
        let cluster = &self.members.cluster;
        let weight = |member| {
            let memory = cluster.host(member).live_bytes()?;
            let queued = cluster.look(member, 0).map_or(0, |view| view.queued_bytes as u64);
            Some((member, Footprint { memory, queued, disk: cluster.disk_bytes(member) }))
        };
        self.members.serving().into_iter().filter_map(weight).collect()
    }
}

/// Describes the resources that grew too much, either by the end of the writes or after the compaction.
fn excesses(
    writes: u64,
    logged: u64,
    before: Footprint,
    full: Footprint,
    after: Footprint,
) -> Vec<String> {
    let mut found = Vec::new();
    let mut compare = |what: &str, before: u64, after: u64, allowed: u64| {
        if after > before + allowed {
            found.push(format!(
                "{what} grew from {} to {} bytes, by more than {}",
                grouped(before),
                grouped(after),
                grouped(allowed)
            ));
        }
    };
    let writing = format!("{writes} overwrites of {KEYS} keys: memory");
    let log = logged * MEMORY_PER_WRITE;
    let slack = |later: Footprint| MEMORY_SLACK + later.queued.saturating_sub(before.queued);
    let allowed = writes * MEMORY_PER_WRITE + log + slack(full);
    compare(&writing, before.memory, full.memory, allowed);
    let kept = format!("{writes} overwrites of {KEYS} keys and a compaction");
    compare(&format!("{kept}: memory"), before.memory, after.memory, log + slack(after));
    compare(&format!("{kept}: disk usage"), before.disk, after.disk, DISK_SLACK);
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Footprint = Footprint { memory: 1 << 20, queued: 0, disk: 1 << 20 };

    fn grown(memory: u64, queued: u64, disk: u64) -> Footprint {
        Footprint { memory: START.memory + memory, queued, disk: START.disk + disk }
    }

    fn found(full: Footprint, after: Footprint) -> Vec<String> {
        let excesses = excesses(4_000, 100, START, full, after).into_iter();
        excesses.map(|text| text.split(" grew").next().unwrap().to_owned()).collect()
    }

    #[test]
    fn a_compaction_must_free_the_memory_of_the_history() {
        let history = grown(4_000 * 500, 0, 0);
        assert_eq!(found(history, START), [""; 0]);
        assert_eq!(
            found(history, history),
            ["4000 overwrites of 20 keys and a compaction: memory"]
        );
    }

    #[test]
    fn a_write_may_not_hold_many_copies_of_its_value() {
        let copies = grown(4_000 * 5 * VALUE_BYTES as u64, 0, 0);
        assert_eq!(found(copies, START), ["4000 overwrites of 20 keys: memory"]);
    }

    #[test]
    fn queued_events_are_no_leak() {
        assert_eq!(found(START, grown(2 << 20, 2 << 20, 0)), [""; 0]);
    }

    #[test]
    fn a_growing_disk_is_found() {
        let expected = "4000 overwrites of 20 keys and a compaction: disk usage";
        assert_eq!(found(START, grown(0, 0, 4_000 * 300)), [expected]);
    }
}
