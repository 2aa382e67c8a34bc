//! Notices that this member's data differs from the majority's.

use detcd_machine::{Alarm, AlarmKind};
use detcd_replica::Replica;
use detcd_replica::corruption::Checker;
use detcd_runtime::Runtime;

/// Each comparison makes all members read their data, so the pause doubles up to this many election timeouts.
const PAUSE_MAX: u32 = 64;

/// Returns when a CORRUPT alarm names this member, and the hashes confirm it. Any client can raise an alarm.
pub async fn outvoted<R: Runtime>(replica: &Replica<R>) {
    let (checker, mut pause) = (Checker { replica: replica.clone() }, 1);
    loop {
        R::sleep(pause * replica.config().election_timeout()).await;
        if !replica.alarms().contains(&alarm_for(replica.member_id())) {
            pause = 1;
        } else if checker.is_outvoted().await {
            return;
        } else {
            pause = PAUSE_MAX.min(2 * pause);
        }
    }
}

pub(crate) fn alarm_for(member: u64) -> Alarm {
    Alarm { kind: AlarmKind::Corrupt, member }
}

/// Whether a CORRUPT alarm names this member or the whole cluster.
pub(crate) fn is_in_doubt<R: Runtime>(replica: &Replica<R>) -> bool {
    let doubts = [0, replica.member_id()].map(alarm_for);
    replica.alarms().iter().any(|alarm| doubts.contains(alarm))
}
