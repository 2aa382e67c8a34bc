//! Checks that members of an idle cluster keep only what they need.
//!
//! No response reveals a log that is never purged, a queue that is never emptied, or a lease that never ends. They
//! fill memory and disks over weeks.

use std::collections::BTreeSet;
use std::time::Duration;

use detcd_node::inspect::View;
use detcd_node::wal;
use openraft_rt::AsyncRuntime;
use sim::SimRuntime;

use super::liveness::Liveness;
use crate::plan::{Actor, ClusterPlan, Plan};
use crate::run::cluster::extreme_settings::CATCH_UP_MAX;

/// A member purges at least this many entries at a time.
const PURGE_BATCH: u64 = 64;
/// How long an idle member may keep too much data. A leader purges its log only after its attempt to replicate to an
/// unreachable member has timed out. This time covers one such attempt and the backoff before it.
const PATIENCE: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(100);
/// The maximum number of queued bytes per watch stream: the queue's limit plus one revision. A queue may stay full if
/// its client disappeared without closing the connection.
const QUEUED_BYTES_MAX: usize = (1 << 20) + (512 << 10);

impl Liveness {
    /// Waits until no serving member keeps too much data. Reports the members that still do after `PATIENCE`.
    pub(crate) async fn bounded(&self, plan: &Plan) {
        let begin = self.world.true_time();
        loop {
            let found = self.all_excesses(plan);
            if found.is_empty() {
                return;
            }
            if self.world.true_time() >= begin + PATIENCE + plan.cluster.speeds.slack() {
                for message in found {
                    self.findings.add_since(begin, "bounded growth", message);
                }
                return;
            }
            SimRuntime::sleep(POLL).await;
        }
    }

    fn all_excesses(&self, plan: &Plan) -> Vec<String> {
        let mut found = Vec::new();
        for member in self.members.serving() {
            let Some(view) = self.members.cluster.look(member, 0) else { continue };
            let file = purged_file(self.members.host(member).disk().names(), &view);
            for excess in excesses(&view, &plan.cluster, plan.has_leases()).into_iter().chain(file)
            {
                found.push(format!("member {member}: {excess}, although the cluster is idle"));
            }
        }
        found
    }
}

/// The oldest file of the log, if the name of the next one shows that it has only purged entries.
fn purged_file(names: Vec<String>, view: &View) -> Option<String> {
    let mut files = BTreeSet::from_iter(names).into_iter().filter(|name| wal::is_segment(name));
    let (oldest, next) = (files.next()?, files.next()?);
    let first_index = u64::from_str_radix(next.trim_end_matches(".log").rsplit('-').next()?, 16);
    (first_index.ok()? <= view.log_purged?).then(|| format!("{oldest} has only purged entries"))
}

fn excesses(view: &View, plan: &ClusterPlan, leases_are_over: bool) -> Vec<String> {
    let purged = view.log_purged.unwrap_or(0);
    let kept = view.raft.last.unwrap_or(0).saturating_sub(purged);
    // A purge keeps `snapshot_count / 4` entries for slow followers. Entries that are being replicated during a
    // snapshot are purged only after the next snapshot, so the log may also hold two snapshot intervals.
    let drawn = if plan.has(Actor::Settings) { CATCH_UP_MAX } else { 0 };
    let allowed = 2 * plan.snapshot_count + drawn.max(plan.snapshot_count / 4) + PURGE_BATCH;
    let mut excesses = Vec::new();
    if kept > allowed {
        excesses.push(format!("its log keeps {kept} entries, at most {allowed} are allowed"));
    }
    // Raft requests each purge only once. If the log store misses a purge, the entries stay on the disk.
    if let Some(of_raft) = view.raft.purged.filter(|of_raft| purged < *of_raft) {
        excesses.push(format!("its log is purged up to {purged}, but Raft requested {of_raft}"));
    }
    // Streams without watchers count too: a compaction may have cancelled the watchers before the client left.
    let (bytes, streams) = (view.queued_bytes, view.watch_streams);
    if bytes > QUEUED_BYTES_MAX * streams {
        excesses.push(format!("{bytes} bytes are queued for {streams} watch streams"));
    }
    if view.raft.voters.len() > 1 {
        excesses.push("its membership change is still in joint consensus".to_owned());
    }
    if leases_are_over && view.leases > 0 {
        excesses.push(format!("{} leases should have expired but still exist", view.leases));
    }
    excesses
}

#[cfg(test)]
mod tests {
    use detcd_node::raft::raft_status::{RaftStatus, Role};

    use super::*;

    fn view(last: u64, purged: u64) -> View {
        let raft = RaftStatus {
            role: Role::Follower,
            term: 3,
            voted_for: 1,
            is_vote_committed: true,
            leader: Some(1),
            last: Some(last),
            committed: Some(last),
            applied: Some(last),
            snapshot: Some(purged),
            purged: Some(purged),
            membership_index: Some(0),
            voters: Vec::new(),
            learners: BTreeSet::new(),
        };
        View {
            raft,
            durable: Some(last),
            log_purged: Some(purged),
            log_segments: 1,
            revision: 9,
            compact_revision: -1,
            known_keys: 0,
            keys: Vec::new(),
            live_keys: 0,
            leases: 0,
            watchers: Vec::new(),
            watch_streams: 0,
            queued_bytes: 0,
        }
    }

    #[test]
    fn a_file_is_surplus_once_the_next_one_has_the_purged_index() {
        let names =
            [(1, 0), (2, 0x10)].map(|(it, first)| format!("wal-{it:016x}-{first:016x}.log"));
        let is_surplus = |purged| purged_file(names.to_vec(), &view(20, purged)).is_some();
        assert_eq!([15, 16].map(is_surplus), [false, true]);
    }

    #[test]
    fn excesses_are_reported() {
        let plan = ClusterPlan { snapshot_count: 100, ..ClusterPlan::default() };
        let found = |view: &View| excesses(view, &plan, true).len();
        assert_eq!(found(&view(10_289, 10_000)), 0);
        assert_eq!(found(&view(10_290, 10_000)), 1);
        assert_eq!(found(&View { log_purged: None, ..view(200, 100) }), 1);
        assert_eq!(found(&View { log_purged: None, ..view(10_700, 10_000) }), 2);
        assert_eq!(found(&View { queued_bytes: 1 << 20, ..view(1, 0) }), 1);
        assert_eq!(found(&View { queued_bytes: 1 << 20, watch_streams: 1, ..view(1, 0) }), 0);
        assert_eq!(found(&View { queued_bytes: 1 << 22, watch_streams: 1, ..view(1, 0) }), 1);
        let raft = RaftStatus { voters: vec![BTreeSet::new(); 2], ..view(1, 0).raft };
        assert_eq!(found(&View { raft, ..view(1, 0) }), 1);
        assert_eq!(found(&View { leases: 1, ..view(1, 0) }), 1);
        assert_eq!(excesses(&View { leases: 1, ..view(1, 0) }, &plan, false).len(), 0);
    }
}
