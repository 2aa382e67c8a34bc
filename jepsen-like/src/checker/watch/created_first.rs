//! The first response of a watch confirms its creation, and no later response does so again (etcd's
//! API of watches, `created` of `WatchResponse`).

use super::Checked;
use super::received::{Phase, Received};
use super::recorded::Recorded;
use crate::history::WatchRecord;

pub(super) fn check(received: &Received, recorded: Recorded<'_>) -> Checked {
    let record = &recorded.line.record;
    let creates = matches!(record, WatchRecord::Created { .. });
    let delivers = matches!(record, WatchRecord::Events { .. } | WatchRecord::Progress { .. });
    let text = match received.phase {
        Phase::Unconfirmed if delivers => "something came before the confirmation",
        Phase::Active | Phase::Broken if creates => "it was confirmed twice",
        Phase::Unconfirmed | Phase::Active | Phase::Broken | Phase::Canceled => return Ok(()),
    };
    Err(recorded.breaks("CREATED_FIRST", text))
}
