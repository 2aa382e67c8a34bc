//! Prints a plan as a script, which [`parse`](super::parse) reads as the same plan.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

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
        optional(out, "users", workload.users)?;
        optional(out, "slow-watchers", workload.slow_watchers)?;
        optional(out, "holders", workload.holders)?;
        optional(out, "lockers", workload.lockers)?;
        optional(out, "electors", workload.electors)?;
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
    switch(out, "tls", cluster.tls)?;
    if let Some(proxy) = cluster.proxy {
        writeln!(out, "proxy {}", proxy.name())?;
    }
    switch(out, "json", cluster.json)?;
    period(out, "deadline", cluster.deadline)?;
    switch(out, "audit", cluster.audit)?;
    switch(out, "backups", cluster.backups)?;
    switch(out, "late-founder", cluster.late_founder)?;
    switch(out, "discovery", cluster.discovery)?;
    optional(out, "quota", cluster.quota)?;
    switch(out, "auto-disarm", cluster.auto_disarm)?;
    optional(out, "max-request-bytes", cluster.max_request_bytes)?;
    period(out, "auto-compaction", cluster.auto_compaction)?;
    period(out, "corruption-checks", cluster.corruption_checks)?;
    period(out, "clock-offsets", cluster.clock_offsets)?;
    speeds::print(out, &cluster.speeds)?;
    sizes::print(out, &cluster.sizes)?;
    optional(out, "overwrites", cluster.overwrites)?;
    switch(out, "self-repair", cluster.self_repair)?;
    switch(out, "quick-end", cluster.quick_end)?;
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

fn switch(out: &mut Formatter<'_>, word: &str, is_on: bool) -> fmt::Result {
    if is_on { writeln!(out, "{word} yes") } else { Ok(()) }
}

/// Prints a number, unless it is zero.
fn optional<T>(out: &mut Formatter<'_>, word: &str, number: T) -> fmt::Result
where
    T: Display + Default + PartialEq,
{
    if number == T::default() { Ok(()) } else { writeln!(out, "{word} {number}") }
}

/// Prints a duration, unless it is zero.
fn period(out: &mut Formatter<'_>, word: &str, time: Duration) -> fmt::Result {
    if time.is_zero() { Ok(()) } else { writeln!(out, "{word} {}", Span(time)) }
}
