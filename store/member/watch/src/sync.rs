//! The lock that the applier's thread shares with the tasks of the streams. `tests/interleavings` compiles the other
//! files with a lock that explores the orders of these threads.

pub(super) use std::sync::{Mutex, MutexGuard};
