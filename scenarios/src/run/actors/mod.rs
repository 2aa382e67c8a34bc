//! The [actors](crate::plan::Actor) that work beside the clients and the faults.

pub(super) mod callers;
pub(super) mod export;
pub(super) mod monitor;
pub(super) mod undo;
