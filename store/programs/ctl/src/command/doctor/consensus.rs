//! Checks the membership and the state of Raft.

use std::collections::BTreeSet;

use super::facts::Facts;
use super::programs::{MIXED_ADVICE, Program, is_mixed};
use super::report::Check;
use crate::metrics::label;
use crate::print::readable::counted;
use crate::survey::{HIDDEN_MEMBERS, MemberState, MemberView};

/// A member with more unapplied entries than this gets a warning. etcd starts to refuse writes at 5000.
const LAG_MAX: u64 = 1000;
const LEADERS_PER_HOUR_MAX: f64 = 4.0;
const VOTERS_MAX: usize = 7;

/// In a mixed cluster, the mix explains the symptom, and the usual advice would mislead.
fn unless_mixed(facts: &Facts, advice: &'static str) -> &'static str {
    if is_mixed(facts) { MIXED_ADVICE } else { advice }
}

pub(super) fn members(facts: &Facts) -> Check {
    let mut check = Check::new("members");
    if facts.is_proxied {
        check.skip(HIDDEN_MEMBERS);
    }
    for seen in &facts.members {
        let (name, id) = (seen.name(), seen.member.id);
        match seen.reading.as_ref().map(|reading| &reading.read) {
            Err(reason) if facts.is_connected_to_leader(id) => {
                let text = format!("{name} is connected to the leader, but not to here: {reason}");
                let advice = "Add an address at which you reach it to --endpoints. If its log says \
                              that it waits for a repair, it serves no client until then.";
                check.warn(text, advice);
            }
            Err(reason) => {
                let advice = "Check on its machine whether it runs, and read its log. If it runs, \
                              add an address at which you reach it to --endpoints. If it waits \
                              for a repair, read the leader's log too.";
                check.fail(format!("{name} does not answer: {reason}"), advice);
            }
            Ok(Err(reason)) => {
                let advice = "Check that it reaches the peer URLs of the other members.";
                let advice = unless_mixed(facts, advice);
                check.fail(format!("{name} cannot serve a read: {reason}"), advice);
            }
            Ok(Ok(_)) if seen.member.is_learner => {
                let advice = format!(
                    "If it is meant to vote and has caught up, run `detcdctl member promote {id:x}`."
                );
                check.warn(format!("{name} is a learner and does not vote"), &advice);
            }
            Ok(Ok(_)) => {}
        }
    }
    check.or_ok(format!("{0} of {0} serve reads", facts.members.len()))
}

pub(super) fn quorum(facts: &Facts) -> Check {
    let mut check = Check::new("quorum");
    let voters = facts.members.iter().filter(|seen| !seen.member.is_learner).count();
    // One linearizable read proves a quorum, even if this machine cannot reach the other members.
    let serves = |seen: &&MemberView| match &seen.reading {
        Ok(reading) => !reading.status.is_learner && reading.read.is_ok(),
        Err(_) => !seen.member.is_learner && facts.is_connected_to_leader(seen.member.id),
    };
    let serving = facts.members.iter().filter(serves).count();
    let needed = voters / 2 + 1;
    let spare = serving.saturating_sub(needed);
    let answering = facts.readings().filter(|(_, it)| !it.status.is_learner).count();
    if facts.is_proxied && serving > 0 {
        return check.or_ok("a linearizable read through the proxy succeeds");
    } else if facts.is_proxied || answering == 0 {
        let advice = "Give the client URLs of the voters in --endpoints.";
        check.fail("no linearizable read succeeds from here", advice);
    } else if serving == 0 {
        let advice = "Start the missing members or repair the network. Members that do not answer \
                      here may still have a quorum among themselves, so check on their machines. \
                      A member that has lost its data cannot help, and repairs itself only beside a \
                      quorum; see \"Self-repair\" in the manual.";
        let text = format!(
            "no quorum at the members that answer; it needs {needed} of {}",
            counted(voters, "voter")
        );
        check.fail(text, unless_mixed(facts, advice));
    } else if voters < 3 {
        let text = format!("with {}, any failure stops the cluster", counted(voters, "voter"));
        check.warn(text, "Run three or five members in production.");
    } else if spare == 0 {
        let text =
            format!("{serving} of {voters} voters serve; one more failure may stop the cluster");
        let advice = "Repair the missing members before you restart another one.";
        check.warn(text, unless_mixed(facts, advice));
    } else if voters.is_multiple_of(2) {
        let text = format!("{voters} voters tolerate no more failures than {}", voters - 1);
        check.warn(text, "Unless a member is being replaced, add one.");
    } else if voters > VOTERS_MAX {
        check.warn(format!("{voters} voters slow down writes"), "Keep five or seven members.");
    }
    check.or_ok(format!("{voters} voters; the cluster tolerates {}", counted(spare, "failure")))
}

pub(super) fn leader(facts: &Facts) -> Check {
    let mut check = facts.check("leader");
    // Ignore learners: they never start an election, so they keep reporting a leader that has failed.
    let voters = facts.readings().filter(|(_, it)| !it.status.is_learner);
    let ids: BTreeSet<u64> = voters.map(|(_, it)| it.status.leader).filter(|id| *id != 0).collect();
    let names = ids.iter().map(|id| facts.name(*id)).collect::<Vec<_>>().join(", ");
    let advice = "An election takes seconds. If this lasts, check the network between the members.";
    let advice = unless_mixed(facts, advice);
    match ids.len() {
        0 if facts.readings().all(|(_, it)| it.status.is_learner) => check.skip("no voter answers"),
        0 => check.fail("no voter knows a leader", advice),
        1 => {}
        _ => check.warn(format!("the members follow different leaders: {names}"), advice),
    }
    let histories = facts.measured(&mut check, |metrics| {
        metrics
            .sum("etcd_server_leader_changes_seen_total")
            .zip(metrics.sum("process_start_time_seconds"))
    });
    for (name, (leaders, start)) in histories {
        let hours = ((facts.now - start) / 3600.0).max(1.0);
        if leaders / hours > LEADERS_PER_HOUR_MAX {
            let advice =
                "Look for a slow disk, a busy CPU or packet loss, or raise --election-timeout.";
            check.warn(
                format!("{name} has seen {leaders} leaders within {} h", hours.ceil()),
                advice,
            );
        }
    }
    check.or_ok(format!("{names} leads, and elections are rare"))
}

pub(super) fn lag(facts: &Facts) -> Check {
    let mut check = facts.check("lag");
    for (name, reading) in facts.readings().filter(|(_, reading)| reading.lag > LAG_MAX) {
        let advice = "Watch `detcdctl top`. If the lag does not shrink, check the member's disk, \
                      CPU and network.";
        check
            .warn(format!("{name} is {} entries behind", reading.lag), unless_mixed(facts, advice));
    }
    let most = facts.readings().map(|(_, reading)| reading.lag).max().unwrap_or(0);
    check.or_ok(format!("unapplied entries on the slowest member: {most}"))
}

pub(super) fn versions(facts: &Facts) -> Check {
    let mut check = facts.check("versions");
    let versions: BTreeSet<&str> = facts.readings().map(|(_, it)| &*it.status.version).collect();
    let releases: BTreeSet<String> = facts.readings().filter_map(|(_, it)| release(it)).collect();
    if versions.len() > 1 || releases.len() > 1 {
        let each = facts.readings().map(|(name, it)| {
            format!("{name} runs {}", with_release(&it.status.version, release(it).as_ref()))
        });
        let advice = "Finish the upgrade. Only members of the same program, etcd or detcd, can be \
                      upgraded one at a time.";
        check.warn(each.collect::<Vec<_>>().join(", "), unless_mixed(facts, advice));
    }
    let downgrade = facts
        .readings()
        .find_map(|(_, it)| it.status.downgrade_info.as_ref().filter(|it| it.enabled));
    if let Some(downgrade) = downgrade {
        let text = format!("a downgrade to {} is in progress", downgrade.target_version);
        check.warn(text, "Finish it, or run `detcdctl downgrade cancel`.");
    }
    let version = with_release(versions.first().unwrap_or(&""), releases.first());
    check.or_ok(format!("all report {version}"))
}

/// `None` for etcd, and for a member whose metrics are out of reach.
fn release(reading: &MemberState) -> Option<String> {
    Program::of(reading).filter(|program| *program == Program::Detcd)?;
    Some(match reading.metrics.as_ref().ok()?.series("detcd_build_info").next() {
        Some((labels, _)) => {
            format!("detcd {}, commit {}", label(labels, "version")?, label(labels, "commit")?)
        }
        None => "detcd before 0.4.0".to_owned(),
    })
}

fn with_release(version: &str, release: Option<&String>) -> String {
    release.map_or_else(|| version.to_owned(), |release| format!("{version} ({release})"))
}
