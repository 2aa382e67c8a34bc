//! Lists the fault injection sites: every combination of disk call and file kind that members use.
//!
//! Other modules choose the faults to inject into these calls.

use sim::disk::Call;

/// The name pattern of a manifest that is still being written: the first one, a shorter one, or that of a snapshot.
pub(crate) const IN_THE_MAKING: &str = "state.redb.new-*";
pub(crate) const SEGMENTS: &str = "state-*.seg";

/// The disk calls that members make, by file name pattern. The empty pattern stands for the directory. A test in
/// `run/faults/fault_sites` compares the list with the real calls.
const CALLED: [(&str, &[Call]); 7] = [
    ("", &[Call::List, Call::SyncDirectory]),
    ("wal-*-*.log.tmp", &[Call::Create, Call::Rename, Call::Remove, Call::Write, Call::Sync]),
    ("wal-*-*.log", &[Call::Open, Call::Remove, Call::Length, Call::Read, Call::Write, Call::Sync]),
    (IN_THE_MAKING, &[Call::Create, Call::Rename, Call::Remove, Call::Write, Call::Sync]),
    ("unconfirmed-copy", &[Call::Create, Call::Remove]),
    ("state.redb", &[Call::Open, Call::Length, Call::Read, Call::Write, Call::Sync]),
    (
        SEGMENTS,
        &[
            Call::Create,
            Call::Open,
            Call::Remove,
            Call::Length,
            Call::Resize,
            Call::Read,
            Call::Write,
            Call::Sync,
        ],
    ),
];

/// Returns every pair of a disk call and a file name pattern.
pub(crate) fn places() -> impl Iterator<Item = (Call, &'static str)> {
    CALLED.iter().flat_map(|(files, calls)| calls.iter().map(move |call| (*call, *files)))
}
