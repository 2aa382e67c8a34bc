//! Prints a plan as a script, which [`parse`](super::parse) reads as the same plan.

use std::fmt::{self, Display, Formatter};

use scenario_language::Span;

use super::{sizes, speeds};
use crate::plan::{Actor, ClusterPlan, Drill, Mix, Plan};

/// Prints a plan with its seed in a comment.
pub fn with_seed(plan: &Plan, seed: u64) -> String {
    // The description ends at the first empty line, so the comment with the seed must follow that line.
    plan.to_string().replacen("\n\n", &format!("\n\n# Shown for seed {seed}.\n"), 1)
}

impl Display for Plan {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let Self { about, cluster, workload, duration, steps, floors, .. } = self;
        writeln!(out, "# {about}\n")?;
        print_cluster(out, cluster)?;
        match Mix::NAMED.iter().find(|(_, mix)| *mix == workload.mix) {
            Some((name, _)) => writeln!(out, "workload {name}")?,
            None => {
                write!(out, "mix")?;
                for (kind, weight) in workload.mix.weights() {
                    write!(out, " {kind} {weight}")?;
                }
                writeln!(out)?;
            }
        }
        writeln!(out, "clients {}", workload.clients)?;
        writeln!(out, "watchers {}", workload.watchers)?;
        writeln!(out, "keys {}", workload.keys)?;
        writeln!(out, "pace {}", Span(workload.pace))?;
        if !cluster.only_requests.is_empty() {
            write!(out, "only-requests")?;
            for (client, count) in &cluster.only_requests {
                write!(out, " {client}:{count}")?;
            }
            writeln!(out)?;
        }
        if workload.users > 0 {
            writeln!(out, "users {}", workload.users)?;
        }
        if workload.slow_watchers > 0 {
            writeln!(out, "slow-watchers {}", workload.slow_watchers)?;
        }
        if workload.holders > 0 {
            writeln!(out, "holders {}", workload.holders)?;
        }
        if workload.lockers > 0 {
            writeln!(out, "lockers {}", workload.lockers)?;
        }
        if workload.electors > 0 {
            writeln!(out, "electors {}", workload.electors)?;
        }
        writeln!(out, "duration {}\n", Span(*duration))?;
        steps.iter().try_for_each(|step| writeln!(out, "{step}"))?;
        if !floors.is_empty() {
            writeln!(out)?;
        }
        floors.iter().try_for_each(|minimum| {
            writeln!(out, "check {} >= {}", minimum.counter.name(), minimum.at_least)
        })
    }
}

fn print_cluster(out: &mut Formatter<'_>, cluster: &ClusterPlan) -> fmt::Result {
    writeln!(out, "members {}", cluster.members)?;
    writeln!(out, "snapshot-count {}", cluster.snapshot_count)?;
    writeln!(out, "election-timeout {}", Span(cluster.election_timeout))?;
    writeln!(out, "heartbeat {}", Span(cluster.heartbeat))?;
    if cluster.tls {
        writeln!(out, "tls yes")?;
    }
    if let Some(proxy) = cluster.proxy {
        writeln!(out, "proxy {}", proxy.name())?;
    }
    if cluster.json {
        writeln!(out, "json yes")?;
    }
    if !cluster.deadline.is_zero() {
        writeln!(out, "deadline {}", Span(cluster.deadline))?;
    }
    if cluster.audit {
        writeln!(out, "audit yes")?;
    }
    if cluster.backups {
        writeln!(out, "backups yes")?;
    }
    if cluster.late_founder {
        writeln!(out, "late-founder yes")?;
    }
    if cluster.discovery {
        writeln!(out, "discovery yes")?;
    }
    if cluster.quota > 0 {
        writeln!(out, "quota {}", cluster.quota)?;
    }
    if cluster.auto_disarm {
        writeln!(out, "auto-disarm yes")?;
    }
    if cluster.max_request_bytes > 0 {
        writeln!(out, "max-request-bytes {}", cluster.max_request_bytes)?;
    }
    if !cluster.auto_compaction.is_zero() {
        writeln!(out, "auto-compaction {}", Span(cluster.auto_compaction))?;
    }
    if !cluster.corruption_checks.is_zero() {
        writeln!(out, "corruption-checks {}", Span(cluster.corruption_checks))?;
    }
    if !cluster.clock_offsets.is_zero() {
        writeln!(out, "clock-offsets {}", Span(cluster.clock_offsets))?;
    }
    speeds::print(out, &cluster.speeds)?;
    sizes::print(out, &cluster.sizes)?;
    if cluster.overwrites > 0 {
        writeln!(out, "overwrites {}", cluster.overwrites)?;
    }
    if cluster.self_repair {
        writeln!(out, "self-repair yes")?;
    }
    if cluster.quick_end {
        writeln!(out, "quick-end yes")?;
    }
    if !cluster.drills.is_empty() {
        let actor = |drill: &Drill| Actor::ALL.iter().find(|actor| actor.drill() == *drill);
        let actors: Option<Vec<_>> =
            cluster.drills.iter().map(|it| Some(actor(it)?.name())).collect();
        let drills = || cluster.drills.iter().map(|drill| drill.name()).collect();
        let (word, names) = actors.map_or_else(|| ("drill", drills()), |names| ("actors", names));
        writeln!(out, "{word} {}", names.join(" "))?;
    }
    if let Some(mistake) = cluster.mistake {
        writeln!(out, "mistake {}", mistake.name())?;
    }
    Ok(())
}
