//! An entry that a member reports as durable is on its disk. Raft requires votes and entries on
//! "stable storage" (Raft paper, figure 2). At each such report, the simulator checks that a power
//! loss at this moment would keep the file, its name, every byte up to the entry's end, and all
//! earlier files. Together with `COMMITTED_ON_QUORUM`, this shows that committed entries are on the
//! disks of a quorum.
//!
//! The simulator does the comparison and reports a failure as `Fact::AtRisk`. This module turns that fact into a
//! violation.
//!
//! The disk is not checked again when an entry is acknowledged. The log never overwrites its
//! durable bytes, so a second check would have the same result. Comparing the whole log each time
//! would cost too much. A committed entry that is lost or damaged later is found when the member
//! restarts (`COMMITTED_KEPT`, or the log's own checksums) or at the end of the run
//! ([`durability`](super::super::durability), `LOST`).

use super::Report;
use super::reported_state::Known;
use crate::observation::{Fact, Observation};

pub(super) fn look(seen: &Observation, _known: &Known, report: &mut Report<'_>) {
    let Fact::AtRisk { last, file, from } = &seen.fact else { return };
    let text = format!(
        "it reports its log as durable up to index {} of term {}, and a loss of power might \
         take {file} from byte {from} on",
        last.index, last.term
    );
    report("DURABLE_BYTES", text);
}
