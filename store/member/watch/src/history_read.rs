//! Reads the history for a stream, within the memory and the turns of its client.

use std::time::Duration;

use detcd_budget::{Account, Charge, Reason};
use detcd_runtime::Runtime;

use super::catch_up::{Reading, Scope};
use super::history::{Batch, HistoryError};
use super::hub::Hub;
use super::queue::memory_of;
use super::range::KeyRange;

/// The number of revisions whose previous values are measured together.
const MEASURED_REVISIONS: usize = 8;
/// A stored row is in memory about this many times until its event is sent.
const ROW_COPIES: u64 = 3;
/// A revision up to this size never waits for free memory.
const SMALL_REVISION_BYTES: u64 = 2 << 20;
/// The pause after a revision that exceeds the free memory. The stream's other lagging watchers then take their turns.
const RECHECK: Duration = Duration::from_millis(100);

pub(super) enum Read {
    Batch(Batch, Scope, Charge),
    /// The first revision is larger than this many bytes, which is all that the free memory allows.
    Exceeds(usize),
}

/// The read serves at least the first of the `ranges`. `exceeded` is the result of an earlier read from the same revision.
pub(super) async fn read<R: Runtime>(
    hub: Hub,
    account: Account,
    Reading { from, to, .. }: Reading,
    mut ranges: Vec<KeyRange>,
    exceeded: Option<usize>,
    wants_previous: bool,
) -> Result<Read, HistoryError> {
    if let Some(bytes) = exceeded.filter(|bytes| revision_bytes_max::<R>() <= bytes + bytes / 8) {
        account.report(Reason::Memory);
        R::sleep(RECHECK).await;
        return Ok(Read::Exceeds(bytes));
    }
    let limits = hub.limits();
    let (history, revisions, bytes) =
        (hub.history(), limits.batch_revisions_max, limits.batch_bytes_max);
    let turn = account.stream_turn(bytes).await;
    let (batch, scope) = match history.events_in(&ranges, from, to, revisions, bytes).await? {
        Some((count, batch)) => (Some(batch), Scope::Ranges(ranges.drain(..count).collect())),
        None => (history.bounded_events(from, to, revisions, bytes).await?, Scope::AllKeys),
    };
    let (mut batch, _turn) = match batch {
        Some(batch) => (batch, turn),
        None => {
            drop(turn);
            let (turn, bytes) = (account.sole_stream_turn(bytes).await, revision_bytes_max::<R>());
            let Some(batch) = history.bounded_events(from, from, revisions, bytes).await? else {
                tracing::warn!(
                    revision = from,
                    client = account.name(),
                    "a watch waits, because one revision exceeds the free memory; add memory"
                );
                return Ok(Read::Exceeds(bytes));
            };
            (batch, turn)
        }
    };
    if wants_previous {
        limit_previous_values(&hub, &mut batch, from).await;
    }
    let events = batch.revisions.iter().flat_map(|(_, events)| events);
    let charge = account.events(events.map(|event| memory_of(&event.kv)).sum());
    Ok(Read::Batch(batch, scope, charge))
}

/// A revision cannot be split, so it may exceed the budget, but not the memory.
fn revision_bytes_max<R: Runtime>() -> usize {
    let bytes = R::free_memory().map(|free| (free / ROW_COPIES).max(SMALL_REVISION_BYTES));
    bytes.and_then(|it| it.try_into().ok()).unwrap_or(usize::MAX)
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
