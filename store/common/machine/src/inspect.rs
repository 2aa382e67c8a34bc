//! Measures and lists the keys.
//!
//! Client requests use [`crate::RangeReader`] instead, which reads in bounded steps.

use std::ops::ControlFlow;

use bytes::Bytes;

use crate::index::{Direction, History, Keys};
use crate::machine::Machine;
use crate::span::Span;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveKey {
    pub key: Bytes,
    pub create_revision: i64,
    pub mod_revision: i64,
    /// Number of puts since the key was created; 1 for the creation itself.
    pub version: i64,
}

impl Machine {
    /// An estimate of the memory that keys, revisions and leases take. Values stay on the disk.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.index().memory_bytes() + self.leases().memory_bytes()
    }

    #[must_use]
    pub fn live_key_count(&self) -> usize {
        self.index().count(&Span::all())
    }

    /// The first live keys in key order, at most `keys_max`.
    #[must_use]
    pub fn live_keys(&self, keys_max: usize) -> Vec<LiveKey> {
        let mut found = Vec::new();
        let visit = &mut |key: &[u8], history: &History| {
            if found.len() == keys_max {
                return ControlFlow::Break(());
            }
            found.extend(history.latest().map(|seen| LiveKey {
                key: Bytes::copy_from_slice(key),
                create_revision: seen.create_revision,
                mod_revision: seen.revision.main,
                version: seen.version,
            }));
            ControlFlow::Continue(())
        };
        // The result says whether the walk ended early, which does not matter here.
        _ = self.index().walk(&Span::all(), Keys::Live, Direction::Ascending, visit);
        found
    }
}
