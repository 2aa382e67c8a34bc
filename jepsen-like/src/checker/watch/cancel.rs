//! Cancellation: no event follows the end of a watch. A watch ends only on request, for lack of a
//! permission or a leader, or because its next revision is compacted (etcd's API of watches, `canceled`,
//! `cancel_reason` and `compact_revision` of `WatchResponse`).

use detcd_api::Error;

use super::Checked;
use super::received::{Phase, Received};
use super::recorded::Recorded;

const GUARANTEE: &str = "CANCEL";

pub(super) fn nothing_after_it(received: &Received, recorded: Recorded<'_>) -> Checked {
    match received.phase {
        Phase::Canceled => Err(recorded.breaks(GUARANTEE, "something came after the end")),
        Phase::Unconfirmed | Phase::Active | Phase::Broken => Ok(()),
    }
}

fn is_valid_reason(reason: &str) -> bool {
    let errors = [
        Error::PermissionDenied,
        Error::UserEmpty,
        Error::InvalidAuthToken,
        Error::AuthOldRevision,
        Error::NoLeader,
    ];
    errors.iter().any(|error| reason.ends_with(error.message()))
}

pub(super) fn has_a_reason(
    received: &Received,
    recorded: Recorded<'_>,
    compact_revision: i64,
    reason: &str,
    was_asked_for: bool,
) -> Checked {
    if compact_revision <= 0 {
        if was_asked_for || is_valid_reason(reason) {
            return Ok(());
        }
        let text = format!("it was ended without a valid reason: {reason:?}");
        return Err(recorded.breaks(GUARANTEE, &text));
    }
    let needed = received.needs();
    let text = if needed >= compact_revision {
        format!(
            "it was ended by the compaction of revision {compact_revision}, but needs only \
                revision {needed} and later"
        )
    } else {
        let Some(committed) = recorded.committed else { return Ok(()) };
        let possible = committed.compactions.possible_by(recorded.line.time);
        if compact_revision <= possible {
            return Ok(());
        }
        format!(
            "it was ended by a compaction of revision {compact_revision}, but at most {possible} \
                can have been compacted"
        )
    };
    Err(recorded.breaks(GUARANTEE, &text))
}
