//! The CORRUPT alarm, as repairs see it.

use detcd_machine::{Alarm, AlarmKind};
use detcd_replica::Replica;
use detcd_runtime::Runtime;

/// Returns when a majority of the voters agrees on other data than this member's.
#[deprecated(note = "use `Fencing::fence`")]
pub async fn outvoted<R: Runtime>(replica: &Replica<R>) {
    while !replica.fencing().fence().is_some_and(|fence| fence.is_outvoted) {
        R::sleep(replica.heartbeat()).await;
    }
}

pub(crate) fn alarm_for(member: u64) -> Alarm {
    Alarm { kind: AlarmKind::Corrupt, member }
}

/// Whether a CORRUPT alarm names this member or the whole cluster.
pub(crate) fn is_in_doubt<R: Runtime>(replica: &Replica<R>) -> bool {
    let doubts = [0, replica.member_id()].map(alarm_for);
    replica.maintenance().alarms().iter().any(|alarm| doubts.contains(alarm))
}
