//! Captures the panics of runs instead of printing them.

use std::cell::RefCell;
use std::panic::{self, PanicHookInfo};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};

thread_local! {
    /// The message of this thread's last panic.
    static LAST: RefCell<Option<String>> = const { RefCell::new(None) };
    static SLOT: RefCell<Option<Slot>> = const { RefCell::new(None) };
}

static INSTALLED: Once = Once::new();

/// The checker name under which a member's panic is reported.
pub const MEMBER_PANIC: &str = "member panic";

/// Paths of the members' code: the store, and openraft as a published package or as a mutant's copy.
const MEMBERS: [&str; 3] = ["store/", "/openraft-0.", "openraft/src/"];
/// Paths of the harness's code.
const HARNESS: [&str; 5] = ["sim/", "scenarios/", "jepsen-like/", "reports/", "/madsim-0."];

/// Messages of panics after which the standard library aborts the process.
const ABORTING: [&str; 2] =
    ["panic in a destructor during cleanup", "panic in a function that cannot unwind"];

/// Stores the first panic of all threads that called [`Slot::enter`]. Clones share the content.
#[derive(Debug, Clone, Default)]
pub struct Slot {
    captured: Arc<Mutex<Captured>>,
}

#[derive(Debug, Default)]
struct Captured {
    /// The message and location of the first panic.
    first: Option<String>,
    judged: Option<Judged>,
}

/// How a run classified a panic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Judged {
    /// True if the panic counts as a bug of the store, false if it counts as an error of the harness.
    pub is_finding: bool,
    /// The description: which member or task panicked and when, with the panic's message and source location.
    pub message: String,
}

impl Slot {
    /// Captures this thread's panics in the slot instead of printing them. Panics that abort the process are still
    /// printed.
    pub fn enter(&self) {
        INSTALLED.call_once(|| {
            let before = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                let slot = SLOT.try_with(|slot| slot.borrow().clone()).ok().flatten();
                match slot {
                    Some(slot) => slot.keep(info),
                    None => before(info),
                }
            }));
        });
        SLOT.with_borrow_mut(|slot| *slot = Some(self.clone()));
    }

    /// Stops capturing this thread's panics, so that they are printed again.
    pub fn leave() {
        SLOT.with_borrow_mut(Option::take);
    }

    /// The message and location of the first panic.
    pub fn first(&self) -> Option<String> {
        self.lock().first.clone()
    }

    /// The classification of the panic that ended the run. It is available even if the run returned no result.
    pub fn judged(&self) -> Option<Judged> {
        self.lock().judged.clone()
    }

    pub fn judge(&self, judged: Judged) {
        self.lock().judged = Some(judged);
    }

    #[cfg(test)]
    pub(crate) fn with_first(self, panic: String) -> Self {
        self.lock().first = Some(panic);
        self
    }

    fn lock(&self) -> MutexGuard<'_, Captured> {
        self.captured.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn keep(&self, info: &PanicHookInfo<'_>) {
        let payload = info.payload();
        let said = payload
            .downcast_ref::<&str>()
            .map(|text| (*text).to_owned())
            .or_else(|| payload.downcast_ref::<String>().cloned())
            .unwrap_or_else(|| "a panic without a message".to_owned());
        let place = info.location().map_or(String::new(), |place| format!(" ({place})"));
        if ABORTING.iter().any(|words| said == *words) {
            // Prints the captured panics now, because the process aborts before anything can read them.
            let before = self.captured.try_lock().ok().and_then(|captured| captured.first.clone());
            let mut all: Vec<String> = before.into_iter().chain(last()).collect();
            all.dedup();
            eprintln!("a panic that cannot be caught ends the process: {}", all.join("; then "));
            return;
        }
        LAST.with_borrow_mut(|last| *last = Some(format!("{said}{place}")));
        // Waiting for the lock could deadlock, because this thread may hold it. If the lock is taken, this panic is not
        // stored.
        if let Ok(mut captured) = self.captured.try_lock() {
            captured.first.get_or_insert(format!("{said}{place}"));
        }
    }
}

/// The message and location of the last panic that was captured on this thread.
pub fn last() -> Option<String> {
    LAST.with_borrow(Clone::clone)
}

/// Whether the location of a panic is in a member's code.
pub fn is_of_member(panic: &str) -> bool {
    is_in(panic, &MEMBERS)
}

/// Whether the location of a panic is in the harness's code.
pub fn is_of_harness(panic: &str) -> bool {
    is_in(panic, &HARNESS)
}

fn is_in(panic: &str, folders: &[&str]) -> bool {
    let place = panic.rsplit_once(" (").map_or("", |(_, place)| place);
    // Locations in this workspace are relative paths. Locations in other packages are absolute paths.
    let lies_in = |folder: &&str| {
        if folder.starts_with('/') { place.contains(folder) } else { place.starts_with(folder) }
    };
    folders.iter().any(lies_in)
}

#[cfg(test)]
mod tests {
    use super::{is_of_harness, is_of_member};

    #[test]
    fn the_location_attributes_a_panic_to_a_member_or_the_harness() {
        let said = |place: &str| format!("no such entry, see store/ ({place})");
        let published = "/r/src/index.crates.io-1/openraft-0.10.0/src/core/x.rs:1:2";
        for place in ["store/member/wal/src/lib.rs:7:9", "openraft/src/engine/x.rs:1:2", published]
        {
            assert!(is_of_member(&said(place)) && !is_of_harness(&said(place)), "{place}");
        }
        for place in ["scenarios/src/run/steps.rs:7:9", "/r/madsim-0.2.34/src/sim/rand.rs:1:1"] {
            assert!(!is_of_member(&said(place)) && is_of_harness(&said(place)), "{place}");
        }
        let place = "/r/redb-4.4.0/src/db.rs:1:1";
        assert!(
            !is_of_member(&said(place)) && !is_of_harness(&said(place)),
            "members and the harness both use redb"
        );
    }
}
