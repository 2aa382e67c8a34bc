//! Reads the history for a stream, within the memory and the turns of its client.

use detcd_budget::{Account, Charge};
use detcd_machine::KeyValue;

use super::catch_up::Reading;
use super::history::{Batch, HistoryError};
use super::hub::Hub;

/// The number of revisions whose previous values are measured together.
const MEASURED_REVISIONS: usize = 8;

pub(super) async fn read(
    hub: Hub,
    account: Account,
    Reading { from, to, .. }: Reading,
    wants_previous: bool,
) -> Result<(Batch, Charge), HistoryError> {
    let limits = hub.limits();
    let _turn = account.stream_turn(limits.batch_bytes_max).await;
    let mut batch =
        hub.history().events(from, to, limits.batch_revisions_max, limits.batch_bytes_max).await?;
    if wants_previous {
        limit_previous_values(&hub, &mut batch, from).await;
    }
    let events = batch.revisions.iter().flat_map(|(_, events)| events);
    let charge = account.response(events.map(|event| size(&event.kv)).sum());
    Ok((batch, charge))
}

/// Shortens a batch whose events bring large previous values. Its size includes only the values since `from`.
async fn limit_previous_values(hub: &Hub, batch: &mut Batch, from: i64) {
    let mut bytes = 0;
    for end in (MEASURED_REVISIONS..batch.revisions.len()).step_by(MEASURED_REVISIONS) {
        let events = batch.revisions[end - MEASURED_REVISIONS..end].iter().flat_map(|it| &it.1);
        let older: Vec<_> = events.filter_map(|it| it.prev).filter(|it| it.main < from).collect();
        if !older.is_empty() {
            // Sending the events reports an error.
            let values = hub.history().previous(older).await.unwrap_or_default();
            bytes += values.values().map(|kv| size(kv)).sum::<usize>();
        }
        if bytes > hub.limits().batch_bytes_max {
            batch.revisions.truncate(end);
            batch.through = batch.revisions[end - 1].0;
            return;
        }
    }
}

fn size(kv: &KeyValue) -> usize {
    kv.key.len() + kv.value.len()
}
