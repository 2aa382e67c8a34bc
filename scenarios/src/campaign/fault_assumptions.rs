//! Lists the store's assumptions about disks, links and clocks, and counts the faults of a run that tested them.
//!
//! A passing run says nothing about faults that it did not inject. If a run broke one of these assumptions, its
//! violations are not bugs of the store. TigerBeetle's fault atlas keeps similar records.

use std::collections::BTreeMap;

use reports::{Ledger, Table};

use crate::plan::Plan;
use crate::run::{Outage, Ran};
use crate::step::{Action, Harm, MachineFault};

/// Names of the counters, as shown in reports.
const DISKS_LOST: &str = "disks lost";
const DAMAGE: &str = "corrupted bits or sectors";
const MISDIRECTED: &str = "misdirected writes";
const LEFT_DOWN: &str = "members not restarted after an undetectable loss";
const POWER_LOST: &str = "power losses";
const POWER_LOST_IN_CALL: &str = "power losses during a disk operation";
const DISKS_FAILED: &str = "failed or full disks";
const STOPS: &str = "members that stopped because of their disks";
const CUTS: &str = "cut links";
const BAD_LINKS: &str = "slow, lossy or clogged links";
const BROKEN: &str = "reset connections";
const JUMPS: &str = "clock jumps";
const DRIFTED: &str = "drifting clocks";
const KILLS: &str = "kills";
const PAUSES: &str = "pauses";
const SLOW_DISKS: &str = "slow or stalled disks";
const DRIFT_PPM: &str = "clock error in ppm";

/// Counts the faults of a run by kind, and records the largest rate error of a clock.
pub(super) fn ledger(plan: &Plan, ran: &Ran) -> Ledger {
    let steps = |harm: Harm| -> u64 {
        let kinds = ran.struck.iter().filter(|(kind, _)| kind.harm() == Some(harm));
        kinds.map(|(_, times)| times).sum()
    };
    // Counts outages from the fault records instead of the steps. One step may stop several members, and the final
    // phase of a run injects faults that are not steps.
    let ended = |is_meant: fn(&Outage) -> bool| -> u64 {
        ran.faults
            .iter()
            .filter_map(|fault| fault.outage.as_ref())
            .filter(|it| is_meant(it))
            .count() as u64
    };
    let in_call = ended(|outage| matches!(outage, Outage::PowerLossInCall { .. }));
    let counts = [
        (DISKS_LOST, ended(|outage| *outage == Outage::DiskLoss)),
        (DAMAGE, steps(Harm::DamagedData)),
        (MISDIRECTED, steps(Harm::MisdirectedWrite)),
        (LEFT_DOWN, ran.left_down),
        (POWER_LOST, ended(|outage| *outage == Outage::PowerLoss) + in_call),
        (POWER_LOST_IN_CALL, in_call),
        (DISKS_FAILED, steps(Harm::FailedDisk)),
        (STOPS, ran.counts.stops),
        (CUTS, steps(Harm::CutLink)),
        (BAD_LINKS, steps(Harm::BadLink)),
        (BROKEN, steps(Harm::BrokenConnection)),
        (JUMPS, steps(Harm::ClockStep)),
        (DRIFTED, steps(Harm::ClockDrift)),
        (KILLS, ended(|outage| *outage == Outage::Killed)),
        (PAUSES, ended(|outage| *outage == Outage::Paused)),
        (SLOW_DISKS, steps(Harm::SlowDisk)),
    ];
    let drift = if steps(Harm::ClockDrift) > 0 { drift(plan) } else { 0 };
    Ledger { counts: happened(&counts), limits: happened(&[(DRIFT_PPM, u64::from(drift))]) }
}

/// Drops the counters that are zero, to save space: a campaign keeps these counters for every run.
fn happened(numbers: &[(&str, u64)]) -> BTreeMap<String, u64> {
    let there = numbers.iter().filter(|(_, number)| *number > 0);
    there.map(|(name, number)| ((*name).to_owned(), *number)).collect()
}

/// The table of assumptions, their limits, and the faults that tested them.
pub(super) fn table(ledger: &Ledger) -> Table {
    let count = |name: &str| ledger.counts.get(name).copied().unwrap_or(0);
    let drift = ledger.limits.get(DRIFT_PPM).copied().unwrap_or(0);
    let (damaged, misdirected) = (count(DAMAGE), count(MISDIRECTED));
    let rows = [
        (
            "voters keep their disks and all synced data",
            "a quorum of every membership",
            format!(
                "{} disks lost, {damaged} bits or sectors corrupted, {misdirected} misdirected writes",
                count(DISKS_LOST)
            ),
        ),
        (
            "synced data survives a power loss; unsynced data may survive in part",
            "always",
            format!(
                "{} power losses, {} of them during a disk operation",
                count(POWER_LOST),
                count(POWER_LOST_IN_CALL)
            ),
        ),
        (
            "a restarted member has all data that it acknowledged, or can detect the loss",
            "always: a member whose last log write was misdirected is not restarted",
            format!("{misdirected} misdirected writes, {} members not restarted", count(LEFT_DOWN)),
        ),
        (
            "a member stops by itself only if its disk fails or is damaged",
            "always",
            format!(
                "{} disks failed or full, {} damaged, {} lost; {} stops",
                count(DISKS_FAILED),
                damaged + misdirected,
                count(DISKS_LOST),
                count(STOPS)
            ),
        ),
        (
            "a connection delivers bytes unchanged and in order, or not at all",
            "always",
            format!(
                "{} cuts, {} slow, lossy or clogged links, {} resets",
                count(CUTS),
                count(BAD_LINKS),
                count(BROKEN)
            ),
        ),
        (
            "clocks run forward at similar rates; wall clocks may show any time",
            "rate errors of up to 50%",
            format!("maximum error {drift} ppm, {} jumps of wall clocks", count(JUMPS)),
        ),
        (
            "members execute the program correctly, at any speed",
            "always",
            format!(
                "{} kills, {} pauses, {} slow or stalled disks",
                count(KILLS),
                count(PAUSES),
                count(SLOW_DISKS)
            ),
        ),
    ];
    in_columns(rows)
}

fn in_columns<const N: usize>(rows: [(&str, &str, String); N]) -> Table {
    let columns = ["assumption", "limit", "in this run"];
    let words = |(assumed, limit, done): (&str, &str, String)| {
        vec![assumed.to_owned(), limit.to_owned(), done]
    };
    Table {
        columns: columns.map(str::to_owned).to_vec(),
        rows: rows.into_iter().map(words).collect(),
    }
}

/// The largest planned error of a clock's rate, in parts per million.
fn drift(plan: &Plan) -> u32 {
    let drifts = plan.steps.iter().filter_map(|step| match &step.action {
        Action::Machine(_, MachineFault::Drift { ppm }) => Some(ppm.unsigned_abs()),
        _ => None,
    });
    drifts.max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::{Options, simulate};
    use crate::script::parse;

    #[test]
    fn outages_are_counted_per_member_and_not_per_step() {
        let script = "# A test.\nmembers 3\nduration 14s\nat 1s power-loss all\n\
                      at 1500ms restart all\nat 4s replace-member 2\nat 10s kill all\n\
                      at 10500ms restart all\nat 11s burst 100\nat 11s power-loss-in-write leader\n\
                      at 11500ms restart all\nat 12s drift 1 -90\n";
        let plan = parse("accounts", script).expect("it is a script");
        let ledger = ledger(&plan, &simulate(&plan, 7, &Options::default()));
        assert_eq!(ledger.counts[KILLS], 3, "{ledger:?}");
        assert_eq!(ledger.limits[DRIFT_PPM], 90, "{ledger:?}");
        let table = table(&ledger);
        let done: Vec<&str> = table.rows.iter().map(|row| row[2].as_str()).collect();
        assert!(done[0].starts_with("1 disks lost, 0 bits"), "{done:?}");
        assert!(done[0].ends_with("0 misdirected writes"), "{done:?}");
        assert_eq!(done[1], "4 power losses, 1 of them during a disk operation");
        assert_eq!(done[2], "0 misdirected writes, 0 members not restarted");
        assert!(done[5].starts_with("maximum error 90 ppm"), "{done:?}");
        assert!(done[6].starts_with("3 kills"), "{done:?}");
    }
}
