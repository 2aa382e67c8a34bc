//! Checks the storage, the network and the file descriptors of the members.

use std::collections::BTreeSet;

use super::facts::Facts;
use super::programs::{Program, is_mixed};
use super::report::Check;
use crate::metrics::{FSYNC, label};
use crate::print::readable::latency;
use crate::print::size;

const WARN_PERCENT: f64 = 80.0;
const FAIL_PERCENT: f64 = 95.0;
/// Defragmentation is recommended only if it would free more than this.
const UNUSED_BYTES_MIN: i64 = 100_000_000;
/// The minimum number of samples in a latency histogram. With fewer, a single outlier would decide the p99.
const MEASUREMENTS_MIN: f64 = 100.0;
const FSYNC_SECONDS_MAX: f64 = 0.01;
const COMMIT_SECONDS_MAX: f64 = 0.25;
/// The highest acceptable p99 of the round trip between peers. It equals the default heartbeat interval.
const ROUND_TRIP_SECONDS_MAX: f64 = 0.1;
const FASTER_DISK: &str = "Give the member an SSD that no other busy program uses.";

/// Reads the alarms from the status, because the Alarm call needs a quorum.
pub(super) fn alarms(facts: &Facts) -> Check {
    let mut check = facts.check("alarms");
    let errors = facts.readings().flat_map(|(_, reading)| &reading.status.errors);
    for (id, kind) in errors.filter_map(|error| alarm(error)).collect::<BTreeSet<_>>() {
        let repair = match kind {
            "NOSPACE" => {
                "Free space, or raise --quota-backend-bytes. If the member's log blames the memory, add memory."
            }
            "CORRUPT" => {
                "The alarm does not prove which member is damaged. Save a snapshot of each, compare \
                 `detcdctl endpoint hashkv --cluster`, and see \"Fenced members\" in the manual."
            }
            _ => "Find the cause in the member's log.",
        };
        let text = format!("{kind} on {}; the cluster refuses writes", facts.name(id));
        check.fail(text, &format!("{repair} After the repair, run `detcdctl alarm disarm`."));
    }
    check.or_ok("none")
}

/// Parses `memberID:7 alarm:NOSPACE`. The id is missing if it is 0.
fn alarm(error: &str) -> Option<(u64, &str)> {
    let field = |name: &str| error.split_once(name)?.1.split_whitespace().next();
    Some((field("memberID:").and_then(|id| id.parse().ok()).unwrap_or(0), field("alarm:")?))
}

pub(super) fn quota(facts: &Facts) -> Check {
    let (mut check, mut fullest) = (facts.check("quota"), 0.0_f64);
    let grow = "Raise --quota-backend-bytes, or find the largest prefixes with \
                `detcdctl top --sort-by bytes`. If they are small, the history takes the space; \
                see --auto-compaction-retention.";
    let defragment = "Run `detcdctl defrag --cluster` at a quiet time.";
    for (name, reading) in facts.readings() {
        let status = &reading.status;
        // Before etcd 3.6, only the metrics have the quota.
        let metric =
            || Some(reading.metrics.as_ref().ok()?.sum("etcd_server_quota_backend_bytes")? as i64);
        let Some(quota @ 1..) = Some(status.db_size_quota).filter(|it| *it != 0).or_else(metric)
        else {
            check.skip(format!("{name} reports no quota"));
            continue;
        };
        let percent = 100.0 * status.db_size as f64 / quota as f64;
        let unused = status.db_size.saturating_sub(status.db_size_in_use);
        let text =
            format!("{name} uses {} of {} ({percent:.0} %)", size(status.db_size), size(quota));
        let used_percent = 100.0 * status.db_size_in_use as f64 / quota as f64;
        let advice = if used_percent < WARN_PERCENT { defragment } else { grow };
        // Unused space counts against the quota only in etcd.
        let is_etcd = Program::of(reading) == Some(Program::Etcd);
        let is_detcd = Program::of(reading) == Some(Program::Detcd);
        if (if is_etcd { percent } else { used_percent }) >= FAIL_PERCENT {
            check.fail(text, advice);
        } else if (if is_detcd { used_percent } else { percent }) >= WARN_PERCENT {
            check.warn(text, advice);
        } else if unused > status.db_size_in_use.max(UNUSED_BYTES_MIN) {
            let text = format!("the database of {name} has {} of unused space", size(unused));
            check.warn(text, defragment);
        }
        fullest = fullest.max(percent);
    }
    check.or_ok(format!("the fullest database uses {fullest:.0} %"))
}

pub(super) fn fsync(facts: &Facts) -> Check {
    percentile(facts, facts.check("log fsync"), FSYNC, FSYNC_SECONDS_MAX, FASTER_DISK)
}

pub(super) fn commit(facts: &Facts) -> Check {
    let metric = "etcd_disk_backend_commit_duration_seconds";
    percentile(facts, facts.check("db commit"), metric, COMMIT_SECONDS_MAX, FASTER_DISK)
}

pub(super) fn network(facts: &Facts) -> Check {
    let mut check = facts.check("network");
    if facts.is_proxied || is_mixed(facts) {
        check.skip(if facts.is_proxied {
            "the proxy hides the peers"
        } else {
            "the cluster is mixed"
        });
        return check;
    }
    if facts.members.len() == 1 {
        return check.or_ok("a single member has no peers");
    }
    // Check only the leader's connections, because followers do not need to reach each other. Skip peers that are down,
    // which the `members` check already reports.
    let is_up = |id: &u64| facts.members.iter().any(|it| it.member.id == *id && it.reading.is_ok());
    for (name, reading) in
        facts.readings().filter(|(name, it)| facts.name(it.status.leader) == *name)
    {
        let peers = reading.metrics.iter().flat_map(|it| it.series("etcd_network_active_peers"));
        let lost = peers.filter(|(_, active)| *active == 0.0);
        let lost =
            lost.filter_map(|(labels, _)| u64::from_str_radix(label(labels, "Remote")?, 16).ok());
        for id in lost.filter(is_up) {
            let text = format!("the leader {name} has no connection to {}", facts.name(id));
            check.warn(text, "Check the firewall, the peer URLs and the peer certificates.");
        }
    }
    let metric = "etcd_network_peer_round_trip_time_seconds";
    let advice = "Look for a busy CPU or network. If the members are far apart, set \
                  --heartbeat-interval to the round trip, and --election-timeout to ten times that.";
    percentile(facts, check, metric, ROUND_TRIP_SECONDS_MAX, advice)
}

fn percentile(facts: &Facts, mut check: Check, metric: &str, max: f64, advice: &str) -> Check {
    let all = facts.measured(&mut check, |metrics| Some(metrics.histogram(metric)));
    let all = all.into_iter().filter(|(_, histogram)| histogram.count() >= MEASUREMENTS_MIN);
    let all: Vec<_> = all.filter_map(|(name, histogram)| Some((name, histogram.p99()?))).collect();
    // Skip the check only if no member has enough samples. In detcd, only the leader measures round trips.
    if all.is_empty() && check.findings.is_empty() {
        check.skip(format!("no member has {MEASUREMENTS_MIN} measurements yet"));
    }
    for (name, p99) in all.iter().filter(|(_, p99)| *p99 > max) {
        check.warn(format!("p99 on {name} is {}, above {}", latency(*p99), latency(max)), advice);
    }
    let names: Vec<&str> = all.iter().map(|(name, _)| name.as_str()).collect();
    check.or_ok(format!("p99 is at most {} on {}", latency(highest(&all)), names.join(", ")))
}

pub(super) fn files(facts: &Facts) -> Check {
    let mut check = facts.check("files");
    let all = facts.measured(&mut check, |it| {
        Some(100.0 * it.sum("process_open_fds")? / it.sum("process_max_fds")?)
    });
    for (name, percent) in all.iter().filter(|(_, percent)| *percent >= WARN_PERCENT) {
        let advice = "Look for clients that leak connections, or raise the limit (LimitNOFILE).";
        check.warn(format!("{name} uses {percent:.0} % of its file descriptors"), advice);
    }
    check.or_ok(format!("at most {} % of the file descriptors are in use", highest(&all).ceil()))
}

/// Has no finding if all is well, because etcd and earlier releases cannot tell.
pub(super) fn clients(facts: &Facts) -> Check {
    let mut check = Check::new("clients");
    for (name, reading) in facts.readings() {
        if let Some(clients) = reading.metrics.as_ref().ok().and_then(|it| it.slowed_clients()) {
            let advice = "Check these clients; see \"Careless clients\" in the manual.";
            check.warn(format!("{name} slows {clients}"), advice);
        }
    }
    check
}

/// Like [`clients`], this has no finding if all is well.
pub(super) fn repairs(facts: &Facts) -> Check {
    let mut check = Check::new("repairs");
    for (name, reading) in facts.readings() {
        let blocks = reading.metrics.iter().find_map(|it| it.sum("detcd_repaired_blocks_total"));
        if let Some(blocks) = blocks.filter(|blocks| *blocks > 0.0) {
            let text = format!("{name} has repaired damaged blocks: {blocks} since its start");
            check.warn(text, "Check its disk, and replace the disk if the damage recurs.");
        }
    }
    check
}

fn highest(all: &[(String, f64)]) -> f64 {
    all.iter().map(|(_, value)| *value).fold(0.0, f64::max)
}
