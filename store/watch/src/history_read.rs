//! Reads the history for a stream, within the memory and the turns of its client.

use detcd_budget::{Account, Charge};

use super::catch_up::Reading;
use super::history::{Batch, HistoryError};
use super::hub::Hub;
use super::queue::memory_of;

/// The number of revisions whose previous values are measured together.
const MEASURED_REVISIONS: usize = 8;

pub(super) async fn read(
    hub: Hub,
    account: Account,
    Reading { from, to, .. }: Reading,
    wants_previous: bool,
) -> Result<(Batch, Charge), HistoryError> {
    let limits = hub.limits();
    let (history, revisions, bytes) =
        (hub.history(), limits.batch_revisions_max, limits.batch_bytes_max);
    let turn = account.stream_turn(bytes).await;
    let (mut batch, _turn) = match history.bounded_events(from, to, revisions, bytes).await? {
        Some(batch) => (batch, turn),
        None => {
            drop(turn);
            let turn = account.sole_stream_turn(bytes).await;
            (history.events(from, from, revisions, usize::MAX).await?, turn)
        }
    };
    if wants_previous {
        limit_previous_values(&hub, &mut batch, from).await;
    }
    let events = batch.revisions.iter().flat_map(|(_, events)| events);
    let charge = account.events(events.map(|event| memory_of(&event.kv)).sum());
    Ok((batch, charge))
}

/// Shortens a batch whose events bring large previous values, because many clients accept only responses of 4 MiB. The
/// batch's size includes only the values since `from`.
async fn limit_previous_values(hub: &Hub, batch: &mut Batch, from: i64) {
    let mut bytes = 0;
    for end in (MEASURED_REVISIONS..batch.revisions.len()).step_by(MEASURED_REVISIONS) {
        let events = batch.revisions[end - MEASURED_REVISIONS..end].iter().flat_map(|it| &it.1);
        let mut older: Vec<_> =
            events.filter_map(|it| it.prev).filter(|it| it.main < from).collect();
        older.sort_unstable();
        let mut rest = &older[..];
        // Sending the events reports an error.
        while !rest.is_empty()
            && bytes <= hub.limits().batch_bytes_max
            && let Ok((count, values)) = hub.history().previous_step(rest).await
        {
            bytes += values.values().map(|kv| kv.key.len() + kv.value.len()).sum::<usize>();
            rest = &rest[count..];
        }
        if bytes > hub.limits().batch_bytes_max {
            batch.revisions.truncate(end);
            batch.through = batch.revisions[end - 1].0;
            return;
        }
    }
}
