//! Liveness: once all faults have ended, every event arrives. etcd promises this only "with some unbounded delay" (API
//! guarantees). This check sets a deadline: if a client saw a revision by the time `must_be_there`, its events must
//! arrive by the end of the run.

use super::received::{Phase, Received};
use super::recorded::Recorded;
use super::{Checked, Due};
use crate::history::{Micros, Seconds};

pub(super) fn check(
    received: &Received,
    last: Recorded<'_>,
    due: Option<Due<'_>>,
    must_be_there: Micros,
) -> Checked {
    let (Phase::Active, Some(committed), Some((_, next))) = (received.phase, last.committed, due)
    else {
        return Ok(());
    };
    let (key, revision) = (&next.kv.key, next.kv.mod_revision);
    let seen = committed.first_seen(revision).filter(|seen| *seen <= must_be_there);
    let Some(seen) = seen else { return Ok(()) };
    let text = format!(
        "the event of {key} at revision {revision}, known at {seen}, had not come when the run \
            ended",
        seen = Seconds(seen)
    );
    Err(last.breaks("LIVENESS", &text))
}
