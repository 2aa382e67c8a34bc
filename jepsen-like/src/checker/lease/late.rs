//! A lease that is not renewed expires soon after its TTL, once faults have ended and the cluster has a leader (etcd's
//! lease API). A new leader may reset every lease to its full TTL, plus an extension.
//!
//! The checker ignores the time before all faults have ended, because faults can delay an expiry
//! without limit.

use detcd_api::Error;

use super::life::{Life, Lives};
use super::violation;
use crate::checker::{Options, Violation};
use crate::history::{
    AlarmKind, Event, History, MaintenanceLine, MaintenanceRecord, Micros, RefusalKind, Seconds,
};
use crate::observation::{Fact, Role};

const SECOND: Micros = 1_000_000;
/// How long the leader may take to detect and revoke an expired lease. It looks for expired leases
/// twice a second and retries a failed revocation after three seconds.
const NOTICE: Micros = 5 * SECOND;
/// How many leases the leader must revoke per second when many expire together. etcd's limit is
/// twice as high.
const ENDED_PER_SECOND: u64 = 500;
/// How many leases the leader must revoke concurrently. This is etcd's limit; detcd's is higher.
const ENDED_TOGETHER: u64 = 16;

pub(super) fn check(
    history: &History,
    lives: &Lives,
    options: &Options,
    found: &mut Vec<Violation>,
) {
    let Some(calm) = calm(history) else { return };
    let Some(over) = history.events.iter().map(Event::time).max() else { return };
    let leases = lives.len() as u64;
    let queue = leases * SECOND / ENDED_PER_SECOND + (leases / ENDED_TOGETHER + 1) * options.slack;
    let allowance = queue + options.maintenance_delay + NOTICE;
    let alarm = corrupt_period(history);
    for (id, life) in lives.iter() {
        let Some(ttl) = life.granted() else { continue };
        let time = u64::try_from(ttl).unwrap_or(0).saturating_mul(SECOND);
        let from = last_renewal(life).max(calm);
        let expiry = from.saturating_add(time + options.clocks.extension);
        let blocking = alarm.filter(|(seen, _)| *seen <= expiry.saturating_add(allowance));
        let due =
            blocking.map_or(expiry, |(_, disarmed)| expiry.max(disarmed)).saturating_add(allowance);
        let (ended, what) = match life.end {
            Some(end) => (end.time, "ended"),
            // No end of the lease was seen. This proves that the lease still exists only if members report every entry
            // that they apply.
            None if lives.are_told => (over, "had not ended"),
            None => continue,
        };
        if ended > due {
            let text = format!(
                "lease {id} of {ttl} s was last renewed at {}, the cluster was stable from {calm} on, \
                 and the lease {what} at {ended}",
                Seconds(last_renewal(life)),
                calm = Seconds(calm),
                ended = Seconds(ended)
            );
            found.push(violation("LATE", text).at(life.grant.map(|grant| grant.op), ended));
        }
    }
}

/// The period from the first sign of a CORRUPT alarm to the last disarm.
/// As in etcd, no lease can be revoked during that alarm.
fn corrupt_period(history: &History) -> Option<(Micros, Micros)> {
    let seen = history.events.iter().filter(|event| match event {
        // Some clients record every refusal as `NotServed`, so the text must be checked too.
        Event::Fail { error, .. } => {
            error.kind == RefusalKind::Corrupt || error.text.ends_with(Error::Corrupt.message())
        }
        Event::Upkeep(MaintenanceLine { record: MaintenanceRecord::Alarms { active }, .. }) => {
            active.contains(&AlarmKind::Corrupt)
        }
        _ => false,
    });
    let disarmed = history.events.iter().filter(|event| {
        matches!(event, Event::Upkeep(line)
            if matches!(line.record, MaintenanceRecord::Disarmed { kind: AlarmKind::Corrupt, .. }))
    });
    seen.map(Event::time).min().zip(disarmed.map(Event::time).max())
}

/// The latest moment at which a client may have renewed the lease.
fn last_renewal(life: &Life) -> Micros {
    let ends = life.grant.iter().chain(&life.renewals).map(|promise| {
        // A renewal may still be in flight after its client gave up.
        promise.end.unwrap_or(promise.call) + if promise.answer.is_none() { NOTICE } else { 0 }
    });
    ends.max().unwrap_or(0)
}

/// The time from which the cluster was stable: all faults had ended, and the last leader had applied an entry of its
/// term. Only then does a leader know which leases exist, and start their timers. `None` if the faults never ended.
fn calm(history: &History) -> Option<Micros> {
    let (mut calm, mut elected) = (history.healed()?, None);
    for event in &history.events {
        let Event::Observed(seen) = event else { continue };
        match seen.fact {
            Fact::Role { role: Role::Leader, term } => elected = Some((seen.member, term)),
            Fact::Applied { entry, .. } if elected == Some((seen.member, entry.term)) => {
                elected = None
            }
            _ => continue,
        }
        calm = calm.max(seen.time);
    }
    Some(calm)
}
