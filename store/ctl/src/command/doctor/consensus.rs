//! Checks the membership and the state of Raft.

use std::collections::BTreeSet;

use super::facts::Facts;
use super::report::Check;
use crate::print::readable::counted;

/// A member with more unapplied entries than this gets a warning. etcd starts to refuse writes at 5000.
const LAG_MAX: u64 = 1000;
const LEADERS_PER_HOUR_MAX: f64 = 4.0;
const VOTERS_MAX: usize = 7;

pub(super) fn members(facts: &Facts) -> Check {
    let mut check = Check::new("members");
    for seen in &facts.members {
        let (name, id) = (seen.name(), seen.member.id);
        match seen.reading.as_ref().map(|reading| &reading.read) {
            Err(reason) => {
                let advice = format!(
                    "Start it, or add its address to --endpoints. If its data is lost, run \
                     `detcdctl member remove {id:x}` and add it again."
                );
                check.fail(format!("{name} does not answer: {reason}"), &advice);
            }
            Ok(Err(reason)) => {
                let advice = "Check that it reaches the peer URLs of the other members.";
                check.fail(format!("{name} cannot serve a read: {reason}"), advice);
            }
            Ok(Ok(_)) if seen.member.is_learner => {
                let advice =
                    format!("When it has caught up, run `detcdctl member promote {id:x}`.");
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
    let serving =
        facts.readings().filter(|(_, it)| !it.status.is_learner && it.read.is_ok()).count();
    let needed = voters / 2 + 1;
    let spare = serving.saturating_sub(needed);
    if serving == 0 {
        let advice = "Start the missing members or repair the network. Use --force-new-cluster \
                      only if most members are lost for good.";
        check.fail(format!("no quorum; it needs {needed} of {}", counted(voters, "voter")), advice);
    } else if voters < 3 {
        let text = format!("with {}, any failure stops the cluster", counted(voters, "voter"));
        check.warn(text, "Run three or five members in production.");
    } else if spare == 0 {
        let text =
            format!("{serving} of {voters} voters serve; one more failure may stop the cluster");
        check.warn(text, "Repair the missing members before you restart another one.");
    } else if voters.is_multiple_of(2) {
        let text = format!("{voters} voters tolerate no more failures than {}", voters - 1);
        check.warn(text, "Add or remove one member.");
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
    match ids.len() {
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
        check.warn(format!("{name} is {} entries behind", reading.lag), advice);
    }
    let most = facts.readings().map(|(_, reading)| reading.lag).max().unwrap_or(0);
    check.or_ok(format!("unapplied entries on the slowest member: {most}"))
}

pub(super) fn versions(facts: &Facts) -> Check {
    let mut check = facts.check("versions");
    let versions: BTreeSet<&str> = facts.readings().map(|(_, it)| &*it.status.version).collect();
    if versions.len() > 1 {
        let each = facts.readings().map(|(name, it)| format!("{name} runs {}", it.status.version));
        check
            .warn(each.collect::<Vec<_>>().join(", "), "Finish the upgrade, one member at a time.");
    }
    let downgrade = facts
        .readings()
        .find_map(|(_, it)| it.status.downgrade_info.as_ref().filter(|it| it.enabled));
    if let Some(downgrade) = downgrade {
        let text = format!("a downgrade to {} is in progress", downgrade.target_version);
        check.warn(text, "Finish it, or run `detcdctl downgrade cancel`.");
    }
    check.or_ok(format!("all report {}", versions.first().unwrap_or(&"")))
}
