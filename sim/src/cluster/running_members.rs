//! Keeps access to each running member, so that a test can inspect the member and reload its settings.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use detcd_node::inspect::Inspector;
use detcd_node::node::Reloader;
use detcd_node::stop::Stop;

use super::membership::Settings;
use crate::runtime::SimRuntime;

#[derive(Clone)]
pub(super) struct Access {
    pub(super) window: Inspector<SimRuntime>,
    pub(super) reloader: Reloader<SimRuntime>,
    pub(super) settings: Settings,
    /// Asks the process to stop, as SIGTERM does.
    pub(super) terminate: Stop,
}

/// The handles for inspecting members, by member number. Each entry also holds the number of the process that
/// registered the handle.
#[derive(Default)]
struct Windows {
    open: BTreeMap<usize, (u64, Access)>,
    processes: u64,
}

/// The inspection handles of all running members; clones share them.
#[derive(Clone, Default)]
pub(super) struct Live {
    windows: Arc<Mutex<Windows>>,
}

impl std::fmt::Debug for Live {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_set().entries(self.lock().open.keys()).finish()
    }
}

/// A guard that removes a member's inspection handle when the member's process ends.
pub(super) struct Lit {
    live: Live,
    member: usize,
    process: u64,
}

impl Drop for Lit {
    fn drop(&mut self) {
        let mut windows = self.live.lock();
        // Removes the handle only if this process registered it. A killed process may be dropped late, when the
        // restarted member has already registered a new handle.
        let is_own = windows.open.get(&self.member).is_some_and(|(own, _)| *own == self.process);
        let window = if is_own { windows.open.remove(&self.member) } else { None };
        drop(windows);
        // The window is dropped outside the lock, because it may hold the last reference to the member.
        drop(window);
    }
}

impl Live {
    fn lock(&self) -> MutexGuard<'_, Windows> {
        self.windows.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn shine(&self, member: usize, access: Access) -> Lit {
        let mut windows = self.lock();
        windows.processes += 1;
        let process = windows.processes;
        let before = windows.open.insert(member, (process, access));
        drop(windows);
        drop(before);
        Lit { live: self.clone(), member, process }
    }

    pub(super) fn access(&self, member: usize) -> Option<Access> {
        self.lock().open.get(&member).map(|(_, access)| access.clone())
    }
}
